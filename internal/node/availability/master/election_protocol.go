package master

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/geo/vote"
	"geomq/internal/sys"
)

// resendFraction is the fraction of Options.Silence after which the next request is sent without waiting for a reply.
const resendFraction = 0.5

// message is a request or a reply. It is encoded as JSON; fields may be added, but never renamed.
type message struct {
	From   vote.PeerID     `json:"from"`
	Target vote.Target     `json:"target"`
	Terms  electionOptions `json:"terms"`
	// Records are all of the party's stored records.
	Records []json.RawMessage  `json:"records,omitempty"`
	Ask     *vote.LeaseRequest `json:"ask,omitempty"`
	Grant   *vote.Grant        `json:"grant,omitempty"`
	// Serves is a lower bound for the remaining time of the party's lease.
	Serves time.Duration `json:"serves,omitempty"`
	// Blocked reports that the master rejects producers.
	Blocked bool `json:"shut,omitempty"`
	// Notes is always set. Without it, a master of 0.5.0 refuses to change the number of queues.
	Notes bool `json:"notes,omitempty"`
	// FinalEnds are the ends of the logs that the party had open when it last handed over as master.
	FinalEnds []vote.Position `json:"final_ends,omitempty"`
	// Successor is the node that a stopping master expects to take over.
	Successor vote.PeerID `json:"successor,omitempty"`
	// Problem explains why a request was rejected. The other fields are then unset.
	Problem string `json:"problem,omitempty"`
}

// peer is the known state of another party and the pending output for it. It is guarded by Election.mu.
type peer struct {
	wake     sys.Signal // signals pending output
	ask      *vote.LeaseRequest
	grant    *vote.Grant
	lastSeen time.Time
	asked    time.Time     // when the newest answered request was sent
	serves   time.Time     // end of its lease
	blocked  bool          // it rejects producers
	records  []vote.Record // its records during bootstrap; nil until it is first seen
	problem  string

	finalEnds []vote.Position // the last that it has announced
}

func newPeer() *peer { return &peer{wake: sys.NewSignal()} }

// peer returns the state of p, which is created on demand. mu must be held.
func (e *Election) peer(p vote.PeerID) *peer {
	if e.peers[p] == nil {
		e.peers[p] = newPeer()
	}
	return e.peers[p]
}

// poll exchanges messages with another party until ctx is cancelled.
func (e *Election) poll(ctx context.Context, to vote.PeerID) {
	e.mu.Lock()
	wake := e.peer(to).wake
	e.mu.Unlock()
	timer := time.NewTimer(0)
	defer timer.Stop()
	var inFlight sync.WaitGroup
	defer inFlight.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-timer.C:
		}
		began := time.Now()
		answered := make(chan struct{})
		inFlight.Go(func() {
			defer close(answered)
			e.ask(ctx, to, began)
		})
		select {
		case <-answered:
		case <-time.After(time.Duration(resendFraction * float64(e.cfg.Options.Silence))):
		}
		timer.Reset(max(e.cfg.Options.heartbeat()-time.Since(began), 0))
	}
}

// ask accepts an answer for as long as a grant in it could extend the lease. Discarding late answers would end
// every term on a machine that is merely slow. It is safe because a lease counts from when it was requested.
func (e *Election) ask(ctx context.Context, to vote.PeerID, began time.Time) {
	ctx, cancel := context.WithTimeout(ctx, max(e.cfg.Options.Lease.Length, e.cfg.Options.Silence))
	defer cancel()
	answer, err := e.cfg.Ask(ctx, to, e.outgoing(to))
	if err != nil {
		return // the failure detector notices
	}
	w, records, err := parse(answer)
	if err != nil || w.Problem != "" || w.From != to {
		e.noteRejection(to, w, err)
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peer(to)
	if began.Before(p.asked) {
		return // the reply to a later request arrived first
	}
	p.asked = began
	if w.Serves > 0 || !p.serves.IsZero() {
		// The remaining time was measured after the request was sent, so this is a lower bound.
		p.serves = time.Time{}
		if w.Serves > 0 {
			p.serves = began.Add(w.Serves)
		}
		e.changed.Notify()
	}
	e.receive(w, records)
}

func (e *Election) noteRejection(to vote.PeerID, w message, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peer(to)
	switch {
	case err != nil:
		p.problem = err.Error()
	case w.Problem != "":
		p.problem = w.Problem
	default:
		p.problem = fmt.Sprintf("%s replied instead", w.From)
	}
}

// Answer handles another party's request.
func (e *Election) Answer(request []byte) []byte {
	w, records, err := parse(request)
	if err == nil && w.Target != e.cfg.Target {
		err = fmt.Errorf("%w: it is about %s", ErrMessage, w.Target)
	}
	if err == nil {
		if text := e.cfg.Options.differs(w.Terms); text != "" {
			err = fmt.Errorf("%w: %s; give all nodes of the group the same configuration", ErrMessage, text)
		}
	}
	if err != nil {
		return refuse(err)
	}
	e.mu.Lock()
	e.receive(w, records)
	e.mu.Unlock()
	// The reply carries the vote or grant that the request has caused. A party whose disk is stalled therefore stops
	// answering, and the others do not wait for it.
	e.awaitWrites(context.Background())
	return e.outgoing(w.From)
}

func refuse(err error) []byte {
	text, _ := json.Marshal(message{Problem: err.Error()}) // cannot fail
	return text
}

// receive processes another party's message. mu must be held.
func (e *Election) receive(w message, records []vote.Record) {
	p := e.peer(w.From)
	p.lastSeen = time.Now()
	p.problem = ""
	p.blocked = w.Blocked
	if len(w.FinalEnds) > 0 {
		p.finalEnds = w.FinalEnds
	}
	if w.Serves == 0 && !p.serves.IsZero() { // it has resigned
		p.serves = time.Time{}
		e.changed.Notify()
	}
	e.noteSuccessor(w)
	e.collect(w.From, records)
	e.step(vote.Heartbeat{From: w.From})
	for _, r := range records {
		e.step(vote.Read{From: w.From, Record: r})
	}
	if w.Ask != nil {
		e.step(vote.Requested{From: w.From, Request: *w.Ask})
	}
	if w.Grant != nil {
		e.step(vote.Granted{From: w.From, Grant: *w.Grant})
	}
}

// outgoing returns the next message for a party.
func (e *Election) outgoing(to vote.PeerID) []byte {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peer(to)
	w := message{From: e.cfg.Self, Target: e.cfg.Target, Terms: e.cfg.Options, Notes: true, Ask: p.ask, Grant: p.grant, Serves: e.machine.LeaseLeft(e.cfg.Clock.Now())}
	w.Blocked = w.Serves > 0 && e.cfg.Blocked != nil && e.cfg.Blocked()
	if slices.Contains(e.cfg.Options.Holders, to) {
		w.FinalEnds = e.finalEnds
		w.Successor = e.successor
	}
	p.ask, p.grant = nil, nil
	select {
	case <-p.wake: // this message covers it
	default:
	}
	for _, r := range e.memory.Records {
		w.Records = append(w.Records, r)
	}
	text, err := json.Marshal(w)
	if err != nil {
		return refuse(err) // not reachable with these types
	}
	return text
}

// parse decodes a message. A record that this version cannot decode is an error, because it might be binding.
func parse(text []byte) (w message, records []vote.Record, err error) {
	if err := json.Unmarshal(text, &w); err != nil {
		return w, nil, fmt.Errorf("%w: %w", ErrMessage, err)
	}
	for _, body := range w.Records {
		r, err := vote.Decode(body)
		if err != nil {
			return w, nil, fmt.Errorf("%w: %w", ErrMessage, err)
		}
		records = append(records, r)
	}
	return w, records, nil
}
