package master

import (
	"context"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/vote"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// handOverTimeout is how long a stopping master waits for a slave to catch up.
	handOverTimeout      = 5 * time.Second
	handOverPollInterval = 50 * time.Millisecond
	// queryTimeout limits one request to a slave.
	queryTimeout = 800 * time.Millisecond
	// resignTimeout limits the announcement of the resignation.
	resignTimeout = 500 * time.Millisecond
	// yieldInterval separates the attempts of a master with a full disk to step down. yieldTimeout limits the search
	// for a successor.
	yieldInterval = time.Minute
	yieldTimeout  = time.Second
)

// handOver ends the node's role. A master blocks producers, waits until a slave has caught up, and resigns, so that its
// successor need not wait for the lease to expire.
func (p *Member) handOver(ctx context.Context) {
	serves, _ := p.term.now()
	p.shut()
	if serves {
		ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
		defer cancel()
		if ends, err := p.fence(ctx); err == nil && !p.awaitSlave(ctx, ends) {
			p.Log.Warn("no slave has caught up with this master; the missing entries go to the ledger when this node returns")
		}
	}
	p.roles.end()
	p.resign()
	ctx, cancel := context.WithTimeout(ctx, resignTimeout)
	defer cancel()
	p.election.Broadcast(ctx)
}

// awaitSlave waits for a slave to reach ends, and reports whether one did.
func (p *Member) awaitSlave(ctx context.Context, ends []vote.Reach) bool {
	for {
		for _, name := range p.Config.Broker.Nodes {
			party := vote.Party(name)
			if slices.Contains(p.election.Reachable(), party) && !slices.ContainsFunc(ends, func(r vote.Reach) bool { return !p.has(ctx, party, r) }) {
				return true
			}
		}
		if len(p.election.Reachable()) == 0 || !sys.Sleep(ctx, handOverPollInterval) {
			return false
		}
	}
}

// has reports whether a slave has replicated a log up to end.
func (p *Member) has(ctx context.Context, slave vote.Party, end vote.Reach) bool {
	id, err := geo.ParseCommitLog(end.Log)
	if err != nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	standing, _, err := mirror.QueryHolder(ctx, p.Network, geo.Region(slave), id, geo.Region(p.Config.Node))
	return err == nil && standing.Exists && standing.Extent.Last >= end.Offset && standing.Extent.Epochs.Latest() == end.Epochs.Latest()
}

// yield steps down if this master's disk is full and another node can take over, so that producers are not rejected.
// This node becomes a slave, and resumes replicating once it has space.
func (p *Member) yield(ctx context.Context, now time.Time) {
	why := p.Disk.Refusal()
	if why == "" || now.Sub(p.yielded) < yieldInterval || !p.HasSuccessor(ctx) {
		return
	}
	p.yielded = now
	p.Log.Warn("this node is out of disk space: another one becomes master", "why", why)
	p.handOver(ctx)
	p.follow(ctx)
}

// HasSuccessor reports whether this node is master and another node is reachable and has disk space.
func (p *Member) HasSuccessor(ctx context.Context) bool {
	if !p.Elected() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout)
	defer cancel()
	return p.Balancer.SpaceElsewhere(ctx)
}
