package failover

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"geomq/geo/vote"
)

// votePoll is a party's participation in the decisions about one target.
type votePoll struct {
	voter  *voter
	target voteTarget
	log    *slog.Logger

	inbox inbox
	// The background work, owned by Run.
	stop func()          // cancels it; nil if there is none
	done <-chan struct{} // closed when it has finished

	mu      sync.Mutex    // guards the fields below
	machine *vote.Machine // nil until the party's own records have been read
	refused string
}

// Poll returns a poll for t. Only one poll per target may run at a time.
func (v *voter) Poll(t voteTarget) *votePoll {
	return &votePoll{voter: v, target: t, log: v.log.With("target", string(t.Name)), inbox: newInbox()}
}

// Claim starts a claim on the target. It is idempotent. o is an operator's override for unreachable voters, or nil.
func (p *votePoll) Claim(o *vote.Override) { p.push(vote.Claim{Override: o}) }

// Withdraw ends a claim.
func (p *votePoll) Withdraw() { p.push(vote.Withdraw{}) }

// Reconfigure proposes the next version of the voters.
func (p *votePoll) Reconfigure(v vote.Voters) { p.push(vote.Reconfigure{Voters: v}) }

// Status returns the party's state. ok is false until its control log has been read.
func (p *votePoll) Status() (status vote.Status, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.machine == nil {
		return vote.Status{}, false
	}
	return p.machine.Status(), true
}

// Refused returns why the last Claim or Reconfigure was refused, or "".
func (p *votePoll) Refused() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.refused
}

func (p *votePoll) push(e vote.Event) { p.inbox.put(e) }

// Run takes part in decisions until ctx is cancelled, waits for Work to return, and returns nil. If the target is
// invalid, the error wraps vote.ErrConfig.
func (p *votePoll) Run(ctx context.Context) error {
	before := p.voter.join(p)
	defer p.voter.leave(p)
	defer p.finish()
	// Wait for an earlier poll's writes before reading the log, or this one might vote twice in a term.
	for _, written := range before {
		select {
		case <-written:
		case <-ctx.Done():
			return nil
		}
	}
	own, err := p.voter.transport.Own(ctx, p.target.Name)
	if err != nil {
		return nil
	}
	machine, err := vote.New(p.target.config(p.voter.self, p.voter.clock.Now(), rand.Uint64()>>8|1), own)
	if err != nil {
		return err
	}
	p.mu.Lock()
	p.machine = machine
	p.mu.Unlock()
	ticker := time.NewTicker(voteTickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			p.step(ctx, vote.Tick{})
		case <-p.inbox.ready:
			for _, e := range p.inbox.take() {
				p.step(ctx, e)
			}
		}
	}
}

// step applies an event and executes the resulting actions.
func (p *votePoll) step(ctx context.Context, e vote.Event) {
	p.mu.Lock()
	if _, again := e.(vote.Claim); again {
		p.refused = ""
	}
	actions := p.machine.Step(p.voter.clock.Now(), e)
	p.mu.Unlock()
	for _, a := range actions {
		p.execute(ctx, a)
	}
	if _, over := e.(vote.Withdraw); over {
		p.ended()
	}
}

func (p *votePoll) ended() {
	if p.target.Ended != nil {
		p.target.Ended()
	}
}

func (p *votePoll) execute(ctx context.Context, a vote.Action) {
	self := p.voter.self
	switch a := a.(type) {
	case vote.Write:
		p.write(ctx, a)
	case vote.SendRequest:
		p.voter.transport.Send(a.To, voteMessage{From: self, Ask: &a.Request})
	case vote.SendGrant:
		p.voter.transport.Send(a.To, voteMessage{From: self, Grant: &a.Grant})
	case vote.Freeze:
		p.cancelWork() // there are no logs to close
		p.begin(ctx, func(context.Context) vote.Event { return vote.Frozen{Term: a.Term} })
	case vote.Opening:
		p.begin(ctx, func(ctx context.Context) vote.Event { return p.decide(ctx, a) })
	case vote.Fence:
		p.cancelWork()
	case vote.Lost:
		p.log.Info("another party's claim has won", "term", a.To.String())
		p.ended()
	case vote.Refused:
		p.mu.Lock()
		p.refused = a.Why
		p.mu.Unlock()
		p.log.Warn("the claim was refused", "why", a.Why)
		p.ended()
	}
}

// write queues the record, and notifies the machine when it is on disk.
func (p *votePoll) write(ctx context.Context, w vote.Write) {
	written := p.voter.write(w.Record)
	p.log.Debug("writes", "record", w.Record.String())
	go func() {
		select {
		case <-written:
			p.push(vote.Written{ID: w.ID})
		case <-ctx.Done():
		}
	}()
}

// begin runs work in the background, after earlier work. Its result goes to the machine unless it was cancelled.
func (p *votePoll) begin(ctx context.Context, work func(context.Context) vote.Event) {
	before, stopBefore := p.done, p.stop
	ctx, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	p.done, p.stop = done, func() {
		stop()
		if stopBefore != nil {
			stopBefore()
		}
	}
	go func() {
		defer close(done)
		if before != nil {
			<-before
		}
		if ctx.Err() != nil {
			return
		}
		if e := work(ctx); e != nil && ctx.Err() == nil {
			p.push(e)
		}
	}()
}

// cancelWork cancels the background work without waiting. The next work waits for it.
func (p *votePoll) cancelWork() {
	if p.stop != nil {
		p.stop()
		p.stop = nil
	}
}

// finish cancels the background work and waits for it.
func (p *votePoll) finish() {
	p.cancelWork()
	if p.done != nil {
		<-p.done
	}
}

// decide runs Work.Decide and always ends the claim. A decision that was written stays valid.
func (p *votePoll) decide(ctx context.Context, o vote.Opening) vote.Event {
	if err := p.target.Work.Decide(ctx, o.Term); err != nil {
		p.log.Warn("withdrew a winning claim that could not be executed", "term", o.Term.String(), "error", err)
	}
	return vote.Withdraw{}
}
