package master

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/admin"
	"geomq/geo/sleep"
	"geomq/geo/vote"
	"geomq/node/steps"
)

const (
	// lateClaim is how much longer a node waits whose copies were never whole: another one, or
	// the master itself when it is back, loses less. So does one that has no room for what
	// producers send.
	lateClaim = 10 * time.Second
	// introduction is how long a node that has just started gives preferred ones to be heard
	// of, and a master to be found. Voters that have just started, too, vote after a lease.
	introduction = 2 * leaseLength
	// promotePatience is how long an order to promote waits for its node to be master.
	promotePatience = 30 * time.Second
)

// claim is this node's to be master: when its turn has come in a region that has none, or by a
// person's word.
type claim struct {
	*shared
	own  *ownLogs
	term *term

	started time.Time // when the Part began to run; of the goroutine that runs it, as is what follows
	since   time.Time // when the region was first seen without a master; zero: there is one

	mu       sync.Mutex     // guards what follows
	claims   bool           // this node wants to be master
	refused  string         // why the last claim was
	override *vote.Override // a person's word, while it is being carried out
}

// look claims when the region has had no master for long enough.
func (c *claim) look() {
	if master, _, _ := c.election.Master(); master != "" || !c.election.Votes() {
		c.since = time.Time{}
		return
	}
	if c.since.IsZero() {
		c.since = time.Now()
	}
	c.mu.Lock()
	override := c.override // the claim that it was said for may have ended with an earlier lease
	due := !c.claims && (override != nil || time.Since(c.since) >= c.delay())
	c.claims = c.claims || due
	c.mu.Unlock()
	if due {
		c.Log.Info("the region has no master: this node claims to be it")
		c.election.Tell(vote.Claim{Override: override})
	}
}

// delay is how long this node leaves it to others to claim: to those of its region's nodes
// that answer and are preferred.
func (c *claim) delay() (wait time.Duration) {
	heard, starts := c.election.Heard(), time.Since(c.started) < introduction
	if starts {
		wait = claimPatience / 2
	}
	for _, name := range c.Config.Broker.Nodes {
		if name == c.Config.Node {
			break
		}
		switch {
		case starts:
			wait += introduction
		case slices.Contains(heard, vote.Party(name)):
			wait += claimPatience
		}
	}
	if c.Refusal() != "" || !c.own.haveAll() {
		wait += lateClaim
	}
	return wait
}

// refuse takes note of why the claim can't succeed.
func (c *claim) refuse(why string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refused = why
}

func (c *claim) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.claims = false
}

// Promote implements admin.Promoter.
func (c *claim) Promote(ctx context.Context, order admin.PromoteOrder, report admin.Report) (admin.Outcome, error) {
	if order.Node != c.Config.Node {
		return admin.Outcome{}, fmt.Errorf("%w: this is %s", admin.ErrElsewhere, c.Config.Node)
	}
	override := vote.Override{By: "an operator", Reason: order.Reason, Stopped: order.Stopped}
	for _, name := range order.Without {
		override.Without = append(override.Without, vote.Party(name))
	}
	s := steps.New(report, order.DryRun)
	outcome := admin.Outcome{Text: fmt.Sprintf("%s is master of %s, by a person's word for %v", order.Node, order.Region, order.Without)}
	if s.Dry {
		outcome.Text = fmt.Sprintf("%s would claim to be master of %s without asking %v. %s", order.Node, order.Region, order.Without, c.election.Status().Text)
	}
	return outcome, s.Do(ctx, "become master", 0, "", func(ctx context.Context, _ func(uint64)) error {
		return c.insist(ctx, override)
	})
}

// insist claims with a person's word, and waits until that has come to something.
func (c *claim) insist(ctx context.Context, override vote.Override) error {
	c.mu.Lock()
	c.claims, c.refused, c.override = true, "", &override
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.override = nil
	}()
	c.election.Tell(vote.Claim{Override: &override})
	for end := time.Now().Add(promotePatience); sleep.For(ctx, pulse); {
		c.mu.Lock()
		refused := c.refused
		c.mu.Unlock()
		switch {
		case refused != "":
			return fmt.Errorf("%w: %s", admin.ErrRefused, refused)
		case c.term.Permit() == nil && c.Unopened() == nil:
			return nil
		case time.Now().After(end):
			return fmt.Errorf("%w: it is not master yet: %s", admin.ErrRefused, c.election.Status().Text)
		}
	}
	return context.Cause(ctx)
}
