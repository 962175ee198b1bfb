package regions

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/sleep"
	"geomq/geo/states"
	"geomq/geo/vote"
	"geomq/node/regions/votes"
)

// decider is the region's part in decisions about one region: who is to do its work. It
// implements votes.Work.
type decider struct {
	keeper *Keeper
	region geo.Region
	target vote.Target

	mu   sync.Mutex  // guards what follows
	poll *votes.Poll // nil while another node of the region votes
	wish *wish
}

// votePatience is how long an order waits for a node that has just begun to vote.
const votePatience = 10 * time.Second

// wish is what a person wants decided.
type wish struct {
	// decide says what it is once the claim has won, from what is decided by then.
	decide   func(now states.Standing) (states.Standing, error)
	override *vote.Override
	outcome  chan outcome // has room for one
}

type outcome struct {
	standing states.Standing
	err      error
}

// end tells what has come of it, the first time.
func (w *wish) end(s states.Standing, err error) {
	select {
	case w.outcome <- outcome{s, err}:
	default:
	}
}

// firstVoters are those that everybody begins with. Where the deployment has changed
// since, the control logs say how. About a region that was added by order it says who they
// are: files may differ by then.
func (d *decider) firstVoters() vote.Voters {
	places := d.keeper.Places
	if ordered := places.Of(d.region).Voters; len(ordered) > 0 {
		return votersOf(ordered)
	}
	return votersOf(places.File().Parties())
}

// voters are those who are to vote.
func (d *decider) voters() vote.Voters { return votersOf(d.keeper.Places.Parties()) }

func votersOf(parties []geo.Region) vote.Voters {
	var members []vote.Party
	for _, p := range parties {
		members = append(members, vote.Party(p))
	}
	return vote.FirstVoters(members...)
}

// run votes until ctx ends.
func (d *decider) run(ctx context.Context) {
	k := d.keeper
	poll := k.voter.Poll(votes.Target{
		Name: d.target, Voters: d.firstVoters(), Work: d, Silence: k.Config.Failover.DownAfter, Ended: d.ended,
	})
	d.use(poll)
	defer d.use(nil)
	d.ended() // what was claimed before is claimed anew
	if err := poll.Run(ctx); err != nil {
		k.Log.Error("no part in decisions about a region", "about", d.region, "error", err)
		<-ctx.Done()
	}
}

func (d *decider) use(poll *votes.Poll) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.poll = poll
}

// ended has what is still wanted be claimed again.
func (d *decider) ended() {
	d.mu.Lock()
	wish, poll := d.wish, d.poll
	d.mu.Unlock()
	if wish == nil {
		d.keeper.judge.step(states.Ended{Region: d.region})
		return
	}
	if why := poll.Refused(); why != "" {
		wish.end(states.Standing{}, fmt.Errorf("%w: %s", admin.ErrRefused, why))
		return
	}
	poll.Claim(wish.override)
}

// changeVoters brings the voters to what the configuration says, one at a time.
func (d *decider) changeVoters() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.poll == nil {
		return
	}
	status, ok := d.poll.Status()
	want, have := d.voters().Members, status.Voters
	if !ok || slices.Equal(want, have.Members) || !have.Has(vote.Party(d.keeper.Config.Region)) { // who does not vote yet follows
		return
	}
	next, err := have, error(nil)
	if at := slices.IndexFunc(want, func(p vote.Party) bool { return !have.Has(p) }); at >= 0 {
		next, err = have.With(want[at])
	} else if at := slices.IndexFunc(have.Members, func(p vote.Party) bool { return !slices.Contains(want, p) }); at >= 0 {
		next, err = have.Without(have.Members[at])
	}
	if err == nil {
		d.poll.Reconfigure(next)
	}
}

// settled tells whether those vote who are to; votes is false while this node doesn't.
func (d *decider) settled() (settled, votes bool) {
	d.mu.Lock()
	poll := d.poll
	d.mu.Unlock()
	if poll == nil {
		return false, false
	}
	status, ok := poll.Status()
	return ok && status.Settled && slices.Equal(status.Voters.Members, d.voters().Members), true
}

// claim begins to claim what the judge wants.
func (d *decider) claim(alone bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.poll == nil || d.wish != nil {
		return
	}
	var override *vote.Override
	if alone {
		override = &vote.Override{By: "failover.on_silence", Reason: "the only other voter is silent"}
		for _, p := range d.keeper.Places.Parties() {
			if p != d.keeper.Config.Region {
				override.Without = append(override.Without, vote.Party(p))
			}
		}
	}
	d.poll.Claim(override)
}

// withdraw ends what claim began; a person's wish stays.
func (d *decider) withdraw() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.poll != nil && d.wish == nil {
		d.poll.Withdraw()
	}
}

// Decide implements votes.Work: the claim has won, and what is decided is written down.
func (d *decider) Decide(ctx context.Context, term vote.Term) error {
	d.mu.Lock()
	wish := d.wish
	d.mu.Unlock()
	standing, err := d.decide(ctx, wish, term.N)
	if wish != nil {
		d.mu.Lock()
		d.wish = nil
		d.mu.Unlock()
		wish.end(standing, err)
	}
	return err
}

func (d *decider) decide(ctx context.Context, wish *wish, term uint64) (standing states.Standing, err error) {
	k := d.keeper
	if wish != nil {
		standing, err = wish.decide(k.Decisions.Of(d.region))
	} else {
		k.judge.tick() // who was stopped since it claimed has old reasons
		k.judge.ask(func(m *states.Machine) { standing, err = m.Win(d.region, term) })
	}
	if err != nil {
		return standing, err
	}
	standing.Term = term
	if standing.Since.IsZero() {
		standing.Since = time.Now().UTC()
	}
	if wish == nil && d.region == k.Config.Region {
		k.judge.order(false) // it comes home though a person had ordered it away
	}
	select {
	case <-k.records.insist(stateRecord(standing), d.target):
	case <-ctx.Done(): // it was read in the control log already, or the node stops
		return standing, nil
	}
	k.Log.Info("decided", "term", term, "what", standing.String())
	k.judge.step(states.Decided{Standing: standing})
	return standing, nil
}

// want has a person's wish decided, and returns what was. The error wraps
// admin.ErrRefused where it can't be; else it is the context's, and the wish is given
// up.
func (d *decider) want(ctx context.Context, w *wish) (states.Standing, error) {
	w.outcome = make(chan outcome, 1)
	d.awaitVote(ctx)
	d.mu.Lock()
	switch {
	case d.wish != nil:
		d.mu.Unlock()
		return states.Standing{}, fmt.Errorf("%w: another order about %s is under way here", admin.ErrRefused, d.region)
	case d.poll == nil:
		d.mu.Unlock()
		return states.Standing{}, fmt.Errorf("%w: node %s does not vote for its region just now: try another node, or again in a few seconds", admin.ErrRefused, d.keeper.Config.Node)
	}
	d.wish = w
	d.poll.Claim(w.override)
	d.mu.Unlock()
	select {
	case o := <-w.outcome:
		d.drop(w)
		return o.standing, o.err
	case <-ctx.Done():
		d.drop(w)
		return states.Standing{}, fmt.Errorf("no majority has decided about %s: %w", d.region, context.Cause(ctx))
	}
}

// awaitVote waits while this node, which has just begun, has yet to vote. Where another
// node speaks for the region it doesn't.
func (d *decider) awaitVote(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, votePatience)
	defer cancel()
	for {
		d.mu.Lock()
		votes := d.poll != nil
		d.mu.Unlock()
		if votes || d.keeper.Config.Broker.Clustered() && !d.keeper.leads(ctx) || !sleep.For(ctx, 50*time.Millisecond) {
			return
		}
	}
}

// drop forgets a wish, and withdraws its claim if it is still under way.
func (d *decider) drop(w *wish) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.wish == w {
		d.wish = nil
		if d.poll != nil {
			d.poll.Withdraw()
		}
	}
}
