package master

import (
	"context"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/vote"
	"geomq/geo/wan"
	"geomq/internal/sys"
)

const (
	// successorTimeout is how long a successor keeps confirming after it has last heard from its master. If it has not
	// been elected by then, the handover has failed.
	successorTimeout = electionGrace
	// maxSuccessorDelay limits how long a stopping master waits for its successor's links.
	maxSuccessorDelay = 15 * time.Second
	// reconnectAllowance is the time that a link needs for a new session, apart from the network's latency.
	reconnectAllowance = 250 * time.Millisecond
)

// Confirms reports whether this node's replicas confirm the messages of other regions. A slave's do not, because only the
// master answers for the region. The exception is a slave that is about to take over from a stopping master. If another node
// is elected and cannot reach the origin, it fetches the confirmed messages from that slave.
func (m *Member) Confirms() bool {
	if m.Elected() {
		return true
	}
	return m.election.IsSuccessor() && m.haveAll()
}

// PrepareSuccessor lets the next master begin to confirm before this one stops, because an election can take longer than
// confirm.timeout. It must be called while the node's links still run, and does nothing on a slave.
func (m *Member) PrepareSuccessor(ctx context.Context) {
	var origins []geo.Region
	for _, log := range m.Workers.Logs() {
		if !log.IsOwn() && log.Current().Confirm.Enabled() {
			origins = append(origins, log.ID.Origin)
		}
	}
	nodes := m.Config.Broker.Nodes // in order of preference
	reachable := m.election.Reachable()
	next := slices.IndexFunc(nodes, func(name string) bool { return slices.Contains(reachable, vote.PeerID(name)) })
	if !m.Elected() || len(origins) == 0 || next < 0 {
		return
	}
	m.election.NameSuccessor(vote.PeerID(nodes[next]))

	// A link notices its new role with its next heartbeat, and then opens a new session.
	handshake := reconnectAllowance + wan.HandshakeRoundTrips*wan.MaxLatency(m.Network, origins...)
	sys.Sleep(ctx, min(m.Config.Link.Heartbeat+handshake, maxSuccessorDelay))
}

// NameSuccessor tells a party that this master is stopping, and expects it to take over.
func (e *Election) NameSuccessor(next vote.PeerID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.successor = next
	e.peer(next).wake.Notify()
}

// IsSuccessor reports whether the last master has recently named this party as its successor.
func (e *Election) IsSuccessor() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return time.Since(e.namedAt) < successorTimeout
}

// noteSuccessor applies a master's choice of its successor. mu must be held.
func (e *Election) noteSuccessor(w message) {
	switch {
	case w.Serves == 0: // not from a master
	case w.Successor == e.cfg.Self:
		e.namedAt = time.Now()
	default: // another node has won the election
		e.namedAt = time.Time{}
	}
}
