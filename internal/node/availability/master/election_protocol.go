package master

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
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
	// Standby is the party's state as a slave.
	Standby standby `json:"standby,omitzero"`
	// Transfer is nil only in messages of 0.5.0. If it has Large set, a snapshot replaces Records, FinalEnds and the
	// positions of Ask.
	Transfer *transferHeader `json:"transfer,omitempty"`
	// Problem explains why a request was rejected. The other fields are then unset.
	Problem string `json:"problem,omitempty"`

	incomplete bool // the snapshot has not arrived yet
}

// newerRecord takes the place of the records in a large message. It makes 0.5.0 reject the message, instead of concluding
// that the sender has no records.
const newerRecord = `{"format":2}`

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
	standby  standby

	finalEnds map[string]vote.Position // the last that it has announced, by log

	legacy   bool            // it runs 0.5.0
	transfer transfer        // has its own lock
	wanted   []vote.Position // of the last lease request for it
	read     uint64          // its snapshot that the machine has read, or zero
}

func newPeer() *peer { return &peer{wake: sys.NewSignal()} }

// peer returns the state of p, which is created on demand. mu must be held.
func (e *Election) peer(p vote.PeerID) *peer {
	if e.peers[p] == nil {
		e.peers[p] = newPeer()
	}
	return e.peers[p]
}

// transferOf returns the transfer with p. mu must not be held.
func (e *Election) transferOf(p vote.PeerID) *transfer {
	e.mu.Lock()
	defer e.mu.Unlock()
	return &e.peer(p).transfer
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

// ask sends a request, and reports whether it was answered. It accepts an answer for as long as a grant in it could extend
// the lease. Discarding late answers would end every term on a machine that is merely slow. It is safe because a lease
// counts from when it was requested.
func (e *Election) ask(ctx context.Context, to vote.PeerID, began time.Time) bool {
	ctx, cancel := context.WithTimeout(ctx, max(e.cfg.Options.Lease.Length, e.cfg.Options.Silence))
	defer cancel()
	answer, err := e.cfg.Ask(ctx, to, e.outgoing(to))
	if err != nil {
		return false // the failure detector notices
	}
	w, records, err := parse(answer)
	valid := err == nil && w.Problem == "" && w.From == to
	if valid {
		records, err = e.expand(&w, records)
	}
	if !valid || err != nil {
		e.noteRejection(to, w, err)
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peer(to)
	if began.Before(p.asked) {
		return true // the reply to a later request arrived first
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
	return true
}

func (e *Election) noteRejection(to vote.PeerID, w message, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peer(to)
	switch {
	case err != nil:
		p.problem = err.Error()
	case strings.Contains(w.Problem, vote.ErrVersion.Error()): // because of newerRecord
		p.problem = legacyRefusal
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
	if err == nil {
		records, err = e.expand(&w, records)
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

// expand fills in the parts of a large message that are in its snapshot, and returns the records of any message. mu must
// not be held.
func (e *Election) expand(w *message, records []vote.Record) ([]vote.Record, error) {
	e.mu.Lock()
	p := e.peer(w.From)
	p.legacy = w.Transfer == nil
	large := e.memory.large()
	e.mu.Unlock()
	switch {
	case w.Transfer == nil && large: // it could not read the reply
		return nil, errors.New(legacyRefusal)
	case w.Transfer == nil:
		return records, nil
	}
	current, more, err := p.transfer.receive(w.Transfer)
	if more {
		p.wake.Notify()
	}
	switch {
	case err != nil || !w.Transfer.Large:
		return records, err
	case current == nil:
		w.incomplete = true
		w.Ask = nil
		return nil, nil
	}
	if w.Ask != nil {
		w.Ask.Positions = current.wanted
	}
	w.FinalEnds = current.finalEnds
	return current.records, nil
}

// receive processes another party's message. mu must be held.
func (e *Election) receive(w message, records []vote.Record) {
	p := e.peer(w.From)
	p.lastSeen = time.Now()
	p.problem = ""
	p.blocked = w.Blocked
	p.standby = w.Standby
	if w.Serves == 0 && !p.serves.IsZero() { // it has resigned
		p.serves = time.Time{}
		e.changed.Notify()
	}
	e.noteSuccessor(w)
	if !w.incomplete {
		e.collect(w.From, records)
	}
	e.step(vote.Heartbeat{From: w.From})
	if !w.incomplete {
		e.read(w, records)
	}
	if w.Ask != nil {
		e.step(vote.Requested{From: w.From, Request: *w.Ask})
	}
	if w.Grant != nil {
		e.step(vote.Granted{From: w.From, Grant: *w.Grant})
	}
}

// read applies a party's records and final ends, unless they belong to a snapshot that was read before. mu must be held.
func (e *Election) read(w message, records []vote.Record) {
	p := e.peer(w.From)
	var current uint64
	if w.Transfer != nil {
		current = w.Transfer.Current
	}
	if current != 0 && current == p.read {
		return
	}
	p.read = current
	if len(w.FinalEnds) > 0 {
		p.finalEnds = vote.ByLog(w.FinalEnds)
	}
	for _, r := range records {
		e.step(vote.Read{From: w.From, Record: r})
	}
}

// outgoing returns the next message for a party.
func (e *Election) outgoing(to vote.PeerID) []byte {
	w, large := e.compose(to)
	header, complete := e.transferOf(to).send(e.incarnation, large)
	w.Transfer = header
	if !complete {
		e.askAgain(to, w.Ask)
	}
	if large != nil && w.Ask != nil {
		w.Ask = new(*w.Ask)
		w.Ask.Positions = nil
	}
	text, err := json.Marshal(w)
	if err != nil {
		return refuse(err) // not reachable with these types
	}
	return text
}

// askAgain queues a lease request that its receiver will ignore, unless there is a newer one.
func (e *Election) askAgain(to vote.PeerID, ask *vote.LeaseRequest) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peer(to)
	if p.ask == nil && ask != nil && sameSlice(ask.Positions, p.wanted) {
		p.ask = ask
	}
}

// compose takes the pending output for a party. If it exceeds the limits of 0.5.0, the parts that grow with the number of
// logs are returned separately.
func (e *Election) compose(to vote.PeerID) (w message, large *snapshot) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peer(to)
	w = message{From: e.cfg.Self, Target: e.cfg.Target, Terms: e.cfg.Options, Notes: true, Ask: p.ask, Grant: p.grant, Serves: e.machine.LeaseLeft(e.cfg.Clock.Now())}
	w.Blocked = w.Serves > 0 && e.cfg.Blocked != nil && e.cfg.Blocked()
	if slices.Contains(e.cfg.Options.Holders, to) {
		w.FinalEnds = e.finalEnds
		w.Successor = e.successor
		w.Standby = e.standby
	}
	p.ask, p.grant = nil, nil
	select {
	case <-p.wake: // this message covers it
	default:
	}
	if !e.memory.large() && vote.FitsLegacy(p.wanted) && vote.FitsLegacy(w.FinalEnds) {
		w.Records = slices.Collect(maps.Values(e.memory.Records))
		return w, nil
	}
	large = &snapshot{saves: e.memory.saves, records: e.memory.records(), wanted: p.wanted, finalEnds: w.FinalEnds}
	w.Records = []json.RawMessage{json.RawMessage(newerRecord)}
	w.FinalEnds = nil
	return w, large
}

// parse decodes a message. A record that this version cannot decode is an error, because it might be binding.
func parse(text []byte) (w message, records []vote.Record, err error) {
	if err := json.Unmarshal(text, &w); err != nil {
		return w, nil, fmt.Errorf("%w: %w", ErrMessage, err)
	}
	if w.Transfer != nil && w.Transfer.Large {
		return w, nil, nil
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
