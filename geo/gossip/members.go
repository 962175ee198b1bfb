package gossip

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"geomq/geo"
	"geomq/internal/sys"
)

// notifyFanout is the number of nodes that are notified directly when a node leaves or changes its metadata.
const notifyFanout = 16

// Members is a node's gossip endpoint and its view of all nodes.
type Members struct {
	cfg   Config
	logs  *logBridge
	list  *memberlist.Memberlist
	wire  *transport
	keys  *memberlist.Keyring // nil if gossip is plaintext
	seeds atomic.Pointer[[]string]
	// number is the announced incarnation number.
	number  atomic.Uint64
	wake    sys.Signal    // makes follow read all state again
	moved   chan struct{} // see Moved
	stop    context.CancelFunc
	running sync.WaitGroup

	changed           sys.Notifier // notified when nodes changes
	duplicatesChanged sys.Notifier // notified when duplicates or complete changes

	mu         sync.Mutex // guards the fields below
	view       *view
	nodes      []Node          // view.nodes() as last published
	joined     bool            // the first join attempt has finished
	probing    map[string]bool // own incarnations being probed, by member name
	duplicates []Duplicate     // as last published, like complete
	complete   bool
	dirty      bool                      // our metadata has changed and must be announced
	reached    map[string]netip.AddrPort // gossip addresses of all living members, by member name
	stopped    bool                      // set by Close; updates are ignored

	peersMu sync.Mutex // guards the peers and their file
	peers   peers
	// unsaved is set if the file is out of date.
	unsaved bool

	endMu  sync.Mutex // serialises Leave and Close
	left   bool
	closed bool
}

// OtherKey returns the last host whose gossip was rejected for not using our key, and when. The host is empty if there
// was none.
func (m *Members) OtherKey() (host string, at time.Time) {
	if s := m.logs.otherKey.Load(); s != nil {
		return s.host, s.at
	}
	return "", time.Time{}
}

// Nodes returns the newest incarnation of each node believed alive, including this one, sorted by region and name. The
// result does not change after Close.
func (m *Members) Nodes() []Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.nodes)
}

// Region is like Nodes, for one region.
func (m *Members) Region(region geo.Region) []Node {
	return slices.DeleteFunc(m.Nodes(), func(n Node) bool { return n.Region != region })
}

// Gone returns the previously known nodes of a region that are not believed alive, most recent first. Only Region and
// Name are set.
func (m *Members) Gone(region geo.Region) (gone []Node) {
	alive := m.Region(region)
	m.peersMu.Lock()
	defer m.peersMu.Unlock()
	for _, p := range m.peers.All {
		if p.Region == region && !slices.ContainsFunc(alive, func(n Node) bool { return n.Name == p.Name }) {
			gone = append(gone, Node{Region: p.Region, Name: p.Name})
		}
	}
	return gone
}

// Changed returns a channel that is closed at the next change of Nodes. Call it before Nodes so that no change is
// missed, and again after each change:
//
//	for {
//		changed := members.Changed()
//		use(members.Nodes())
//		<-changed
//	}
//
// The channel is never closed after Close, so also select on your own context.
func (m *Members) Changed() <-chan struct{} { return m.changed.Receive() }

// SetRocketMQ changes the announced address for RocketMQ clients.
func (m *Members) SetRocketMQ(address string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.view.self.RocketMQ != address {
		m.view.self.RocketMQ, m.dirty = address, true
		m.publish()
	}
}

// SetChanges changes the announced number of membership changes.
func (m *Members) SetChanges(count uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.view.self.Changes != count {
		m.view.self.Changes = count
		m.dirty = true
		m.publish()
	}
}

// Addr returns the host:port on which gossip listens.
func (m *Members) Addr() string { return m.wire.own }

// onAlive records an update from a live member.
func (m *Members) onAlive(member string, addr netip.AddrPort, meta []byte) {
	node, number, err := decodeMeta(member, meta)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return
	}
	m.reached[member] = addr
	if err != nil {
		m.logs.log.Debug("gossip member omitted from the view", "member", member, "reason", err)
		m.view.ended(member)
	} else {
		m.view.update(node, number, addr)
	}
	m.publish()
}

// ended records that a member is gone.
func (m *Members) ended(member string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped {
		return
	}
	delete(m.reached, member)
	m.view.ended(member)
	m.publish()
}

// publish makes the view visible and wakes its watchers. The caller must hold m.mu.
func (m *Members) publish() {
	duplicates, complete := m.view.duplicates()
	complete = complete && m.joined
	if !slices.Equal(duplicates, m.duplicates) || complete != m.complete {
		m.duplicates, m.complete = duplicates, complete
		m.duplicatesChanged.Notify()
	}
	if nodes := m.view.nodes(); !slices.Equal(nodes, m.nodes) {
		m.nodes = nodes
		m.changed.Notify()
	}
	m.wake.Notify()
}

// Leave announces this node's departure, so that others remove it at once. It waits until they were notified; on
// timeout the error wraps ErrLeave. Call Close afterwards. Leave does nothing if called again or after Close.
func (m *Members) Leave(timeout time.Duration) error {
	m.endMu.Lock()
	defer m.endMu.Unlock()
	if m.left || m.closed {
		return nil
	}
	m.left = true
	m.stop()
	// memberlist's Leave would wait for four gossip rounds. Mark the node as left without waiting, and use state
	// exchanges instead, which are immediate and acknowledged.
	_ = m.list.Leave(time.Nanosecond) // always times out
	others := m.randomPeers(notifyFanout)
	notified := m.exchangeState(others)
	late := time.After(timeout)
	for range others {
		select {
		case <-notified:
		case <-late:
			return fmt.Errorf("%w within %s", ErrLeave, timeout)
		}
	}
	return nil
}

// Close stops gossip and waits for the goroutines that Open started. Without a prior Leave, others detect the departure
// by timeout. Close is idempotent, and returns any error from closing the sockets.
func (m *Members) Close() error {
	m.endMu.Lock()
	defer m.endMu.Unlock()
	if m.closed {
		return nil
	}
	m.closed = true
	m.mute()
	m.stop()
	err := m.wire.Shutdown()
	m.list.Shutdown()
	m.running.Wait()
	return err
}

// mute ignores memberlist's further callbacks and logs. Its probes outlive Close and would declare all members dead.
func (m *Members) mute() {
	m.logs.silent.Store(true)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopped = true
}
