package gossip

import (
	"context"
	"net"
	"time"

	"geomq/internal/sys"
)

// duplicateTimeout is how long another incarnation of this node has to answer before it is presumed ended. If it
// answers later, it still counts as a duplicate.
const duplicateTimeout = time.Second

// liveness is the status of another incarnation of this node.
type liveness uint8

const (
	unprobed  liveness = iota
	former             // ended, although gossip may still list it
	duplicate          // still running under the same name
)

// prevails reports whether n rather than other keeps its logs open. Both processes reach the same result: the higher
// epoch wins, because other regions follow it, which also prefers open logs to none; otherwise the older process wins.
func (n Node) prevails(other Node) bool {
	if n.Epoch != other.Epoch {
		return n.Epoch > other.Epoch
	}
	return n.olderThan(other)
}

// Duplicates returns the other processes that run under this node's name. complete is false at startup until the first join
// attempt has finished and all other incarnations in the view have been probed. changed is closed when the result
// changes.
func (m *Members) Duplicates() (duplicates []Duplicate, complete bool, changed <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.duplicates, m.complete, m.duplicatesChanged.Receive()
}

// Duplicate is a duplicate node: another process that runs under this node's name.
type Duplicate struct {
	Node
	// Prevails is set if the duplicate wins, and this process must keep its logs closed.
	Prevails bool
}

// Opened announces that this node has opened one of its region's logs in the given epoch.
func (m *Members) Opened(epoch uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.announce(max(epoch, m.view.self.Epoch))
}

// Closed announces that this node has none of its region's logs open.
func (m *Members) Closed() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.announce(0)
}

// announce sets the announced epoch. The caller must hold m.mu.
func (m *Members) announce(epoch uint64) {
	if m.view.self.Epoch != epoch {
		m.view.self.Epoch, m.dirty = epoch, true
		m.publish()
	}
}

// self returns this node's current metadata.
func (m *Members) self() Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.view.self
}

// markJoined records that the first join attempt has finished, successfully or not.
func (m *Members) markJoined() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.joined {
		m.joined = true
		m.publish()
	}
}

// probeIncarnations determines which other incarnations of this node have ended. One that had our current address must
// have.
func (m *Members) probeIncarnations(ctx context.Context) {
	own := nodeAddr(m.list.LocalNode())
	m.mu.Lock()
	defer m.mu.Unlock()
	changed := false
	for _, other := range m.view.otherSelves() {
		member := other.node.member()
		switch {
		case other.addr == own:
			changed = m.view.setLiveness(member, former) || changed
		case other.liveness == unprobed && !m.probing[member]:
			m.probing[member] = true
			m.running.Add(1)
			go m.probeIncarnation(ctx, other)
		}
	}
	if changed {
		m.publish()
	}
}

// probeIncarnation pings an incarnation until it answers or gossip declares it dead. One that stays in the view long
// after it should have timed out is reachable by others, and is running too.
func (m *Members) probeIncarnation(ctx context.Context, other incarnation) {
	defer m.running.Done()
	member := other.node.member()
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.probing, member)
	}()
	timeout := time.AfterFunc(duplicateTimeout, func() { m.setLiveness(member, former) })
	defer timeout.Stop()
	deadline := time.Now().Add(6 * m.cfg.Timing.Suspect)
	for {
		answered := m.answers(ctx, other)
		outlivedTimeout := ctx.Err() == nil && time.Now().After(deadline)
		if answered || outlivedTimeout {
			timeout.Stop()
			m.setLiveness(member, duplicate)
			// It may not know about us, for example after a long suspension.
			_, _ = m.list.Join([]string{other.addr.String()})
			return
		}
		if !sys.Sleep(ctx, m.cfg.Timing.Gossip) {
			return
		}
		if !m.isAlive(member) {
			return
		}
	}
}

// answers reports whether an incarnation answers a ping. The ping names it, so another process at its address does not
// answer. memberlist's Ping cannot be interrupted.
func (m *Members) answers(ctx context.Context, other incarnation) bool {
	answered := make(chan bool, 1)
	go func() {
		_, err := m.list.Ping(other.node.member(), net.UDPAddrFromAddrPort(other.addr))
		answered <- err == nil
	}()
	select {
	case is := <-answered:
		return is
	case <-ctx.Done():
		return false
	}
}

func (m *Members) isAlive(member string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	l, known := m.view.incarnations[member]
	return known && l.alive
}

func (m *Members) setLiveness(member string, is liveness) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.stopped && m.view.setLiveness(member, is) {
		m.publish()
	}
}
