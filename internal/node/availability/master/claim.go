package master

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/geo/vote"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/sys"
)

const (
	// lateClaimDelay is the additional delay for a node whose copies are incomplete, because another node or the
	// returning master would lose less. It also applies to a node with a full disk.
	lateClaimDelay = 10 * time.Second
	// startupGrace is how long a starting node waits to hear from preferred nodes or a master. Voters that have just
	// started wait one lease before they vote.
	startupGrace = 2 * leaseLength
	// promoteTimeout limits a promote operation.
	promoteTimeout = 30 * time.Second
)

// claim is this node's candidacy for master. It starts when the region has had no master for long enough, or on an
// operator's command.
type claim struct {
	*shared
	own  *ownLogs
	term *term

	started time.Time   // when Run began; this field and the next two are owned by Run
	since   time.Time   // when the region was first seen without a master; zero if it has one
	better  vote.PeerID // a node whose file has more logs, or ""; see deferToMoreLogs

	mu       sync.Mutex     // guards the fields below
	claims   bool           // this node is a candidate
	refused  string         // why the last claim was refused
	override *vote.Override // set while a promote operation runs
}

// maybeClaim starts a claim if the region has had no master for long enough.
func (c *claim) maybeClaim() {
	if master, _, _ := c.election.Master(); master != "" || !c.election.Votes() || c.Stall.Reason() != "" {
		c.since = time.Time{}
		return
	}
	if c.since.IsZero() {
		c.since = time.Now()
	}
	eligible := c.election.claimObstacle() == ""
	c.mu.Lock()
	override := c.override // the claim that carried it may have ended with an earlier lease
	due := !c.claims && (override != nil || (eligible && time.Since(c.since) >= c.delay()))
	c.claims = c.claims || due
	c.mu.Unlock()
	if due {
		c.Log.Info("the region has no master: this node is a candidate")
		c.election.Submit(vote.Claim{Override: override})
	}
}

// delay returns how long this node defers to the preferred nodes that are reachable.
func (c *claim) delay() (wait time.Duration) {
	heard, starts := c.election.Reachable(), time.Since(c.started) < startupGrace
	if starts {
		wait = claimDelay / 2
	}
	for _, name := range c.Config.Broker.Nodes {
		// A successor is already confirming messages, so it must not defer to a master that restarts quickly.
		if name == c.Config.Node || c.election.IsSuccessor() {
			break
		}
		switch {
		case starts:
			wait += startupGrace
		case slices.Contains(heard, vote.PeerID(name)):
			wait += claimDelay
		}
	}
	if c.Disk.Refusal() != "" || !c.own.haveAll() {
		wait += lateClaimDelay
	}
	if slices.Contains(heard, c.better) {
		wait += 2 * lateClaimDelay // the other node's copies may be incomplete
	}
	return wait
}

// refuse records why the claim cannot succeed.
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

// Promote handles an api.PromoteRequest.
func (c *claim) Promote(ctx context.Context, op api.PromoteRequest, report api.Report) (api.Outcome, error) {
	if op.Node != c.Config.Node {
		return api.Outcome{}, fmt.Errorf("%w: this is %s", api.ErrElsewhere, c.Config.Node)
	}
	override := vote.Override{By: "an operator", Reason: op.Reason, Stopped: op.Stopped}
	for _, name := range op.Without {
		override.Without = append(override.Without, vote.PeerID(name))
	}
	s := lifecycle.NewSteps(report, op.DryRun)
	outcome := api.Outcome{Text: fmt.Sprintf("%s is master of %s, by an operator's override for %v", op.Node, op.Region, op.Without)}
	if s.Dry {
		outcome.Text = fmt.Sprintf("%s would run for master of %s without asking %v. %s", op.Node, op.Region, op.Without, c.election.Status().Text)
	}
	return outcome, s.Do(ctx, "become master", 0, "", func(ctx context.Context, _ func(uint64)) error {
		return c.force(ctx, override)
	})
}

// force claims with an operator's override, and waits for the result.
func (c *claim) force(ctx context.Context, override vote.Override) error {
	c.mu.Lock()
	c.claims = true
	c.refused = ""
	c.override = &override
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.override = nil
	}()
	c.election.Submit(vote.Claim{Override: &override})
	for end := time.Now().Add(promoteTimeout); sys.Sleep(ctx, tickInterval); {
		c.mu.Lock()
		refused := c.refused
		c.mu.Unlock()
		switch {
		case refused != "":
			return fmt.Errorf("%w: %s", api.ErrRefused, refused)
		case c.term.Permit() == nil && c.Readiness.Unready() == nil:
			return nil
		case time.Now().After(end):
			return fmt.Errorf("%w: it is not master yet: %s", api.ErrRefused, c.election.Status().Text)
		}
	}
	return context.Cause(ctx)
}
