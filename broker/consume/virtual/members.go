package virtual

import (
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/broker/server/jsapi"
	"geomq/geo/group"
)

// memberTimeout is how long a connection counts as a member after its last request. A busy member has no waiting request.
const memberTimeout = time.Minute

// members remembers which connections consume which groups. The zero value is ready to use.
type members struct {
	mu       sync.Mutex
	lastSeen map[member]time.Time
	prunedAt time.Time
}

type member struct {
	group      string
	connection uint64
}

func (m *members) note(group string, connections []uint64, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lastSeen == nil {
		m.lastSeen = map[member]time.Time{}
	}
	for _, id := range connections {
		m.lastSeen[member{group, id}] = now
	}
}

// removeExpired forgets the members that have timed out. It does so at most once a second.
func (m *members) removeExpired(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Sub(m.prunedAt) < time.Second {
		return
	}
	m.prunedAt = now
	maps.DeleteFunc(m.lastSeen, func(_ member, seen time.Time) bool { return now.Sub(seen) > memberTimeout })
}

// removeClosed forgets the members whose connections are not open, and returns the groups that have lost their last one.
func (m *members) removeClosed(open func(connection uint64) bool) (deserted []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	lost := map[string]bool{}
	for one := range m.lastSeen {
		if !open(one.connection) {
			delete(m.lastSeen, one)
			lost[one.group] = true
		}
	}
	for one := range m.lastSeen {
		delete(lost, one.group)
	}
	return slices.Collect(maps.Keys(lost))
}

// announceDepartures reports the groups whose last member at this broker has disconnected, as when a gateway moves it.
// Their work then goes to a region that has members, without waiting for a timeout.
func (m *members) announceDepartures(api *jsapi.Client, sessions *sessionTable) {
	running := api.Server()
	if running == nil {
		return
	}
	isOpen := func(id uint64) bool { return running.GetClient(id) != nil || running.GetLeafNode(id) != nil }
	for _, name := range m.removeClosed(isOpen) {
		for _, one := range sessions.all() {
			one.suspendIfUnused(name)
		}
		_ = api.Conn.Publish(group.Left(name), nil) // otherwise the members time out
	}
}

// suspendIfUnused stops a session of the named group from counting as a member until its next request, if it has no clients.
func (s *session) suspendIfUnused(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.group == nil || s.group.Name != name {
		return
	}
	s.dropAbandoned()
	if len(s.waiting) > 0 {
		return
	}
	for _, src := range s.sources {
		src.feed.Cancel()
		src.forgetCall()
	}
	s.announced = s.lastActive
	s.cancelled = true
	s.advance()
}

// any reports whether there is a member, whose departure must be noticed soon.
func (m *members) any() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.lastSeen) > 0
}

// clear forgets all members. A restarted server gives their IDs to other connections.
func (m *members) clear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastSeen = nil
}

func (m *members) of(group string) (connections []uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for one := range m.lastSeen {
		if one.group == group {
			connections = append(connections, one.connection)
		}
	}
	return connections
}
