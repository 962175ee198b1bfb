package failover

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/geo/vote"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

// decider takes part in the votes that decide which region serves one region's work. It implements voteWork.
type decider struct {
	ctrl   *Controller
	region geo.Region
	target vote.Target

	mu     sync.Mutex // guards the fields below
	poll   *votePoll  // nil while another node of the region votes
	intent *intent
}

// voteReadyTimeout is how long an operation waits for a starting node to begin voting.
const voteReadyTimeout = 10 * time.Second

// intent is a decision that an operator has requested.
type intent struct {
	// decide computes the new state from the current one, once the claim has won.
	decide   func(now states.Decision) (states.Decision, error)
	override *vote.Override
	outcome  chan outcome // capacity 1
}

type outcome struct {
	decision states.Decision
	err      error
}

// end reports the outcome. Only the first call has an effect.
func (i *intent) end(s states.Decision, err error) {
	select {
	case i.outcome <- outcome{s, err}:
	default:
	}
}

// firstVoters returns the initial voters; later changes are in the control logs. For a region that was added by an
// operation they come from that operation, because configuration files may differ by then.
func (d *decider) firstVoters() vote.Voters {
	memberships := d.ctrl.Registry
	if ordered := memberships.Of(d.region).Voters; len(ordered) > 0 {
		return votersOf(ordered)
	}
	return votersOf(memberships.File().Sites())
}

// voters returns the desired voters.
func (d *decider) voters() vote.Voters { return votersOf(d.ctrl.Registry.Parties()) }

func votersOf(parties []geo.Region) vote.Voters {
	var members []vote.PeerID
	for _, p := range parties {
		members = append(members, vote.PeerID(p))
	}
	return vote.FirstVoters(members...)
}

// run votes until ctx is cancelled.
func (d *decider) run(ctx context.Context) {
	ctrl := d.ctrl
	poll := ctrl.voter.Poll(voteTarget{
		Name: d.target, Voters: d.firstVoters(), Work: d, Silence: ctrl.Config.Failover.DownAfter, Ended: d.ended,
	})
	d.use(poll)
	defer d.use(nil)
	d.ended() // repeat any earlier claim
	if err := poll.Run(ctx); err != nil {
		ctrl.Log.Error("cannot take part in decisions about a region", "about", d.region, "error", err)
		// The poll is not restarted, so its failure lasts until this node stops voting.
		task := sys.Task{Name: "take part in decisions about regions"}
		for sys.Tick(ctx, time.Second) {
			task.Report(ctx, fmt.Errorf("%s: %w", d.region, err))
		}
	}
}

func (d *decider) use(poll *votePoll) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.poll = poll
}

// ended repeats a claim that is still wanted.
func (d *decider) ended() {
	d.mu.Lock()
	intent, poll := d.intent, d.poll
	d.mu.Unlock()
	if intent == nil {
		d.ctrl.evaluator.step(states.Ended{Region: d.region})
		return
	}
	if why := poll.Refused(); why != "" {
		intent.end(states.Decision{}, fmt.Errorf("%w: %s", api.ErrRefused, why))
		return
	}
	poll.Claim(intent.override)
}

// changeVoters moves the voters one step towards the desired set.
func (d *decider) changeVoters() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.poll == nil {
		return
	}
	status, ok := d.poll.Status()
	want, have := d.voters().Members, status.Voters
	if !ok || slices.Equal(want, have.Members) || !have.Has(vote.PeerID(d.ctrl.Config.Region)) { // a non-voter only follows
		return
	}
	next, err := have, error(nil)
	if at := slices.IndexFunc(want, func(p vote.PeerID) bool { return !have.Has(p) }); at >= 0 {
		next, err = have.With(want[at])
	} else if at := slices.IndexFunc(have.Members, func(p vote.PeerID) bool { return !slices.Contains(want, p) }); at >= 0 {
		next, err = have.Without(have.Members[at])
	}
	if err == nil {
		d.poll.Reconfigure(next)
	}
}

// settled reports whether this node votes, and the voters are the desired ones.
func (d *decider) settled() bool {
	d.mu.Lock()
	poll := d.poll
	d.mu.Unlock()
	if poll == nil {
		return false
	}
	status, ok := poll.Status()
	return ok && status.Settled && slices.Equal(status.Voters.Members, d.voters().Members)
}

// claim starts a claim for the evaluator.
func (d *decider) claim(alone bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.poll == nil || d.intent != nil {
		return
	}
	var override *vote.Override
	if alone {
		override = &vote.Override{By: "failover.on_silence", Reason: "the only other voter is unreachable"}
		for _, p := range d.ctrl.Registry.Parties() {
			if p != d.ctrl.Config.Region {
				override.Without = append(override.Without, vote.PeerID(p))
			}
		}
	}
	d.poll.Claim(override)
}

// withdraw ends the evaluator's claim, but not an operator's.
func (d *decider) withdraw() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.poll != nil && d.intent == nil {
		d.poll.Withdraw()
	}
}

// Decide implements voteWork. It records the decision of a claim that has won.
func (d *decider) Decide(ctx context.Context, term vote.Term) error {
	d.mu.Lock()
	intent := d.intent
	d.mu.Unlock()
	decision, err := d.decide(ctx, intent, term.N)
	if intent != nil {
		d.mu.Lock()
		d.intent = nil
		d.mu.Unlock()
		intent.end(decision, err)
	}
	return err
}

func (d *decider) decide(ctx context.Context, intent *intent, term uint64) (decision states.Decision, err error) {
	ctrl := d.ctrl
	if intent != nil {
		decision, err = intent.decide(ctrl.Decisions.Of(d.region))
	} else {
		ctrl.evaluator.tick() // the process may have been suspended since it claimed
		ctrl.evaluator.query(func(m *states.Machine) { decision, err = m.Win(d.region, term) })
	}
	if err != nil {
		return decision, err
	}
	decision.Term = term
	if decision.Since.IsZero() {
		decision.Since = time.Now().UTC()
	}
	if intent == nil && d.region == ctrl.Config.Region {
		ctrl.evaluator.setDrained(false) // it fails back although an operator had drained it
	}
	select {
	case <-ctrl.records.put(stateRecord(decision), d.target):
	case <-ctx.Done(): // the decision was already read from the control log, or the node is stopping
		return decision, nil
	}
	ctrl.Log.Info("decided", "term", term, "what", decision.String())
	ctrl.evaluator.step(states.Decided{Standing: decision})
	return decision, nil
}

// want runs a vote on an operator's intent and returns the decision. The error wraps api.ErrRefused if the intent is
// impossible. If ctx is cancelled, the intent is withdrawn.
func (d *decider) want(ctx context.Context, w *intent) (states.Decision, error) {
	w.outcome = make(chan outcome, 1)
	d.awaitVote(ctx)
	d.mu.Lock()
	switch {
	case d.intent != nil:
		d.mu.Unlock()
		return states.Decision{}, fmt.Errorf("%w: another operation on %s is in progress on this node", api.ErrRefused, d.region)
	case d.poll == nil:
		d.mu.Unlock()
		return states.Decision{}, fmt.Errorf("%w: node %s is not voting for its region now: try another node, or again in a few seconds", api.ErrRefused, d.ctrl.Config.Node)
	}
	d.intent = w
	d.poll.Claim(w.override)
	d.mu.Unlock()
	select {
	case o := <-w.outcome:
		d.drop(w)
		return o.decision, o.err
	case <-ctx.Done():
		d.drop(w)
		return states.Decision{}, fmt.Errorf("no majority has decided about %s: %w", d.region, context.Cause(ctx))
	}
}

// awaitVote waits for a starting node to begin voting, unless another node votes for the region.
func (d *decider) awaitVote(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, voteReadyTimeout)
	defer cancel()
	sys.Poll(ctx, 50*time.Millisecond, func() bool {
		d.mu.Lock()
		votes := d.poll != nil
		d.mu.Unlock()
		if votes {
			return true
		}
		return d.ctrl.Role.SharesStreams() && !d.ctrl.leads(ctx) // only the leader of the control log votes
	})
}

// drop discards an intent, and withdraws its claim if it is still in progress.
func (d *decider) drop(w *intent) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.intent == w {
		d.intent = nil
		if d.poll != nil {
			d.poll.Withdraw()
		}
	}
}
