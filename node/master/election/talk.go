package election

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"geomq/geo/vote"
)

// answerPatience is how long a question may take before the next one is sent, as a part of
// Terms.Silence: two of them fit.
const answerPatience = 0.5

// word is what one party says to another, as a question or as its answer. It travels
// as JSON; fields are added, never renamed.
type word struct {
	From   vote.Party  `json:"from"`
	Target vote.Target `json:"target"`
	Terms  Terms       `json:"terms"`
	// Records are all that the party has on the disk.
	Records []json.RawMessage `json:"records,omitempty"`
	Ask     *vote.Ask         `json:"ask,omitempty"`
	Grant   *vote.Grant       `json:"grant,omitempty"`
	// Serves is for how much longer the party is master, at least.
	Serves time.Duration `json:"serves,omitempty"`
	// Shut says that it takes nothing meanwhile.
	Shut bool `json:"shut,omitempty"`
	// Notes says that the party can keep a vote.NoteLog.
	Notes bool `json:"notes,omitempty"`
	// Problem says why a question was not taken for one; then the rest is not set.
	Problem string `json:"problem,omitempty"`
}

// peer is another party, as far as it is known here, and what is to be said to it. The
// Election's lock guards it.
type peer struct {
	news    chan struct{} // capacity 1: there is something to say
	ask     *vote.Ask
	grant   *vote.Grant
	heard   time.Time
	asked   time.Time     // when the newest answered question was sent
	serves  time.Time     // until when it is master
	shut    bool          // it takes nothing then
	notes   bool          // it can keep notes
	told    []vote.Record // nil: nothing was heard of it since the start
	problem string
}

func newPeer() *peer { return &peer{news: make(chan struct{}, 1)} }

func (p *peer) poke() {
	select {
	case p.news <- struct{}{}:
	default:
	}
}

// peer needs the lock. Voters may come to be known later than others.
func (e *Election) peer(p vote.Party) *peer {
	if e.peers[p] == nil {
		e.peers[p] = newPeer()
	}
	return e.peers[p]
}

// talk asks another party again and again.
func (e *Election) talk(ctx context.Context, to vote.Party) {
	e.mu.Lock()
	news := e.peer(to).news
	e.mu.Unlock()
	timer := time.NewTimer(0)
	defer timer.Stop()
	var inFlight sync.WaitGroup
	defer inFlight.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-news:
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
		case <-time.After(time.Duration(answerPatience * float64(e.cfg.Terms.Silence))):
		}
		timer.Reset(max(e.cfg.Terms.pulse()-time.Since(began), 0))
	}
}

// ask accepts an answer for as long as a grant in it could extend the lease. Discarding late answers would end
// every term on a machine that is merely slow. It is safe because a lease counts from when it was requested.
func (e *Election) ask(ctx context.Context, to vote.Party, began time.Time) {
	ctx, cancel := context.WithTimeout(ctx, max(e.cfg.Terms.Lease.Length, e.cfg.Terms.Silence))
	defer cancel()
	answer, err := e.cfg.Ask(ctx, to, e.say(to))
	if err != nil {
		return // silence says enough
	}
	w, records, err := parse(answer)
	if err != nil || w.Problem != "" || w.From != to {
		e.objected(to, w, err)
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peer(to)
	if began.Before(p.asked) {
		return // the answer to a later question has overtaken this one
	}
	p.asked = began
	if w.Serves > 0 || !p.serves.IsZero() {
		// It had that much left when it answered, which was after the question.
		p.serves = time.Time{}
		if w.Serves > 0 {
			p.serves = began.Add(w.Serves)
		}
		e.news()
	}
	e.hear(w, records)
}

func (e *Election) objected(to vote.Party, w word, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peer(to)
	switch {
	case err != nil:
		p.problem = err.Error()
	case w.Problem != "":
		p.problem = w.Problem
	default:
		p.problem = fmt.Sprintf("%s answers in its place", w.From)
	}
}

// Answer answers another party's question.
func (e *Election) Answer(question []byte) []byte {
	w, records, err := parse(question)
	if err == nil && w.Target != e.cfg.Target {
		err = fmt.Errorf("%w: it is about %s", ErrQuestion, w.Target)
	}
	if err == nil {
		if text := e.cfg.Terms.differs(w.Terms); text != "" {
			err = fmt.Errorf("%w: %s; give all nodes of the group the same configuration", ErrQuestion, text)
		}
	}
	if err != nil {
		return refuse(err)
	}
	e.mu.Lock()
	e.hear(w, records)
	e.mu.Unlock()
	return e.say(w.From)
}

func refuse(err error) []byte {
	text, _ := json.Marshal(word{Problem: err.Error()}) // a string: can't fail
	return text
}

// hear takes in what another party says. Needs the lock.
func (e *Election) hear(w word, records []vote.Record) {
	p := e.peer(w.From)
	p.heard, p.problem, p.notes, p.shut = time.Now(), "", w.Notes, w.Shut
	if w.Serves == 0 && !p.serves.IsZero() { // it has given its term back
		p.serves = time.Time{}
		e.news()
	}
	e.learns(w.From, records)
	e.step(vote.Heard{From: w.From})
	for _, r := range records {
		e.step(vote.Read{From: w.From, Record: r})
	}
	if w.Ask != nil {
		e.step(vote.Asked{From: w.From, Ask: *w.Ask})
	}
	if w.Grant != nil {
		e.step(vote.Granted{From: w.From, Grant: *w.Grant})
	}
}

// say is all there is to say to a party now.
func (e *Election) say(to vote.Party) []byte {
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peer(to)
	w := word{From: e.cfg.Self, Target: e.cfg.Target, Terms: e.cfg.Terms, Notes: true, Ask: p.ask, Grant: p.grant, Serves: e.machine.LeaseLeft(e.cfg.Clock.Now())}
	w.Shut = w.Serves > 0 && e.cfg.Shut != nil && e.cfg.Shut()
	p.ask, p.grant = nil, nil
	select {
	case <-p.news: // this is it
	default:
	}
	for _, r := range e.memory.Records {
		w.Records = append(w.Records, r)
	}
	text, err := json.Marshal(w)
	if err != nil {
		return refuse(err) // not with these types
	}
	return text
}

// parse reads a question or an answer. Records that this version can't read are an
// error: what they say might bind.
func parse(text []byte) (w word, records []vote.Record, err error) {
	if err := json.Unmarshal(text, &w); err != nil {
		return w, nil, fmt.Errorf("%w: %w", ErrQuestion, err)
	}
	for _, body := range w.Records {
		r, err := vote.Decode(body)
		if err != nil {
			return w, nil, fmt.Errorf("%w: %w", ErrQuestion, err)
		}
		records = append(records, r)
	}
	return w, records, nil
}
