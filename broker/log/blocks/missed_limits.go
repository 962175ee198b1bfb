package blocks

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/geo"
)

// A node that was down while its region raised a log's retention starts with the old limits, and the server applies them before it
// learns the new ones. If that copy then became the leader's, all replicas would trim the same entries. They therefore become a lost
// front, which is fetched from the other copies.

// catchUpTime is how long higher limits count as missed, once the log has a leader. Later ones have reached all copies together.
const catchUpTime = time.Minute

// startState describes one of several copies of an origin before the server started.
type startState struct {
	floor  geo.Offset
	config server.StreamConfig
	// deadline ends the time in which the copy catches up.
	deadline time.Time
}

// startStateOf returns false unless l is an origin of which other nodes of the region have a copy.
func (m *Manager) startStateOf(l storedLog) (*startState, bool) {
	role, _ := streams.RoleOf(&l.config)
	shared := l.config.Replicas > 1 || m.cfg.HasStandbys
	if role != streams.Origin || !shared || !m.cfg.RepairsInPlace {
		return nil, false
	}
	index, _ := l.Index() // the record is sufficient
	floor := knownBounds(readBounds(l.dir()), index).Floor
	return &startState{floor: max(floor, 1), config: l.config}, true
}

// noteMissedLimits notes the entries that were removed since the start as a lost front, if the limits have been raised since.
func (m *Manager) noteMissedLimits(id geo.CommitLog) {
	stream := id.Stream()
	m.mu.Lock()
	_, catchingUp := m.atStart[stream]
	m.mu.Unlock()
	if !catchingUp {
		return
	}
	c, err := m.Copy(id)
	if err != nil {
		return
	}
	config, _ := c.stream.Config() // Copy has found the stream's fields
	first := max(geo.Offset(c.state().FirstSeq), 1)
	leaderless := c.Leaderless()

	m.mu.Lock()
	defer m.mu.Unlock()
	start, catchingUp := m.atStart[stream]
	switch {
	case !catchingUp:
	case streams.KeepsMore(&config, &start.config):
		delete(m.atStart, stream)
		noted, exists := m.fronts[stream]
		damaged := exists && noted.Len() > 0
		if start.floor < first && !damaged {
			m.fronts[stream] = front{Range: geo.Range{First: start.floor, Last: first - 1}, expired: true} // the guard saves it
		}
	case leaderless || start.deadline.IsZero():
		start.deadline = time.Now().Add(catchUpTime)
	case time.Now().After(start.deadline):
		delete(m.atStart, stream)
	}
}

// FrontExpired reports whether outdated limits have removed the lost front. If no other copy has it, the region's retention had passed it.
func (c *Copy) FrontExpired() bool {
	m := c.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.fronts[c.id.Stream()].expired
}
