package master

import (
	"context"
	"slices"
	"time"

	"geomq/geo/vote"
	"geomq/internal/sys"
)

// omissionGrace is how long a master keeps its role although its file omits a log. An operator who adds a log may reload
// the slave first.
const omissionGrace = 10 * time.Second

// omission is the state of a master whose file omits a log that another node has.
type omission struct {
	due        time.Time // when to hand over; zero while no other node is better
	handedOver bool      // no other node has been master since the last handover
}

// deferToMoreLogs leaves the master's role to a running node whose file has more logs, because a master refuses the
// publishes of a log that it omits. A slave only delays its claim, so the region gets a master even if the other node
// cannot win. A master that is elected again after its handover keeps the role.
func (m *Member) deferToMoreLogs(ctx context.Context, now time.Time) {
	nodes := m.Files.NodesWithMoreLogs()
	if len(nodes) == 0 || (m.Settled() && !m.Elected()) {
		m.omission = omission{}
	}
	m.claim.better = m.firstAvailable(ctx, nodes)
	serves, _ := m.term.now()
	switch {
	case m.claim.better == "" || !serves || m.omission.handedOver:
		m.omission.due = time.Time{}
	case m.omission.due.IsZero():
		m.omission.due = now.Add(omissionGrace)
	case now.Before(m.omission.due):
	case !m.keepsUp(ctx, m.claim.better): // all logs would be closed while it catches up
		m.omission.due = time.Time{}
	default:
		m.omission.handedOver = true
		m.Log.Warn("this node's file omits a log: another node becomes master", "node_with_log", m.claim.better)
		m.handOver(ctx)
		m.follow(ctx)
	}
}

// firstAvailable returns the first of nodes that is reachable. It returns "" if there is none, or no other node has disk space.
func (m *Member) firstAvailable(ctx context.Context, nodes []string) vote.PeerID {
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout)
	defer cancel()
	for _, party := range m.election.Reachable() {
		if slices.Contains(nodes, string(party)) && m.Balancer.SpaceElsewhere(ctx) {
			return party
		}
	}
	return ""
}

// keepsUp reports whether a slave reaches the current ends of the logs within yieldTimeout.
func (m *Member) keepsUp(ctx context.Context, slave vote.PeerID) bool {
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout)
	defer cancel()
	for _, l := range m.all() {
		held, err := l.Lookup(ctx)
		if err != nil {
			return false
		}
		extent, err := held.Extent(ctx)
		if err != nil {
			return false
		}
		end := reachOf(l.ID, extent.Epochs, extent.Last)
		if !sys.Poll(ctx, handOverPollInterval, func() bool { return m.has(ctx, slave, end) }) {
			return false
		}
	}
	return true
}
