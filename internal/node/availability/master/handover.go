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
func (m *Member) handOver(ctx context.Context) {
	serves, _ := m.term.now()
	m.blocked()
	if serves {
		m.closeLogs(ctx)
	}
	m.roles.end()
	m.resign()
	ctx, cancel := context.WithTimeout(ctx, resignTimeout)
	defer cancel()
	m.election.Broadcast(ctx)
}

// closeLogs fences the logs, announces their ends, and waits for a slave to catch up.
func (m *Member) closeLogs(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	// The end of a log that is still being recovered is not final, because other regions may have more entries.
	open := map[string]bool{}
	for _, l := range m.all() {
		open[l.ID.Stream()] = l.IsOrigin() && l.Opened()
	}
	ends, err := m.fence(ctx)
	if err != nil {
		return // the next master recovers the logs as after a crash
	}
	final := slices.DeleteFunc(slices.Clone(ends), func(end vote.Position) bool { return !open[end.Log] })
	m.election.AnnounceFinalEnds(final)
	if !m.awaitSlave(ctx, ends) {
		m.Log.Warn("no slave has caught up with this master; the missing entries go to the ledger when this node returns")
	}
}

// awaitSlave waits for a slave to reach ends, and reports whether one did.
func (m *Member) awaitSlave(ctx context.Context, ends []vote.Position) bool {
	for {
		for _, name := range m.Config.Broker.Nodes {
			party := vote.PeerID(name)
			if slices.Contains(m.election.Reachable(), party) && !slices.ContainsFunc(ends, func(r vote.Position) bool { return !m.has(ctx, party, r) }) {
				return true
			}
		}
		if len(m.election.Reachable()) == 0 || !sys.Sleep(ctx, handOverPollInterval) {
			return false
		}
	}
}

// has reports whether a slave has replicated a log up to end.
func (m *Member) has(ctx context.Context, slave vote.PeerID, end vote.Position) bool {
	id, err := geo.ParseCommitLog(end.Log)
	if err != nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	state, _, err := mirror.QueryHolder(ctx, m.Network, geo.Region(slave), id, geo.Region(m.Config.Node))
	return err == nil && state.Exists && state.Extent.Last >= end.Offset && state.Extent.Epochs.Latest() == end.Epochs.Latest()
}

// yield steps down if this master's disk is full and another node can take over, so that producers are not rejected.
// This node becomes a slave, and resumes replicating once it has space.
func (m *Member) yield(ctx context.Context, now time.Time) {
	why := m.Disk.Refusal()
	if why == "" || now.Sub(m.yielded) < yieldInterval || !m.HasSuccessor(ctx) {
		return
	}
	m.yielded = now
	m.Log.Warn("this node is out of disk space: another one becomes master", "why", why)
	m.handOver(ctx)
	m.follow(ctx)
}

// resignWhileStalled gives up the lease and any claim while the disk is stalled, until ctx is cancelled. Renewing a lease
// needs no write, so the master would otherwise keep it. Unlike handOver, it cannot wait for a slave to catch up.
func (m *Member) resignWhileStalled(ctx context.Context) {
	for {
		select {
		case <-m.Stall.Stalled():
		case <-ctx.Done():
			return
		}
		m.resign()
		if !sys.Sleep(ctx, claimDelay) {
			return
		}
	}
}

// HasSuccessor reports whether this node is master and another node is reachable and has disk space.
func (m *Member) HasSuccessor(ctx context.Context) bool {
	if !m.Elected() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout)
	defer cancel()
	return m.Balancer.SpaceElsewhere(ctx)
}
