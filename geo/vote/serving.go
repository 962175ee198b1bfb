package vote

import (
	"maps"
	"slices"
	"time"

	"geomq/geo/lease"
)

// renewalsPerLease is the number of requests per lease length, so that some may be lost.
const renewalsPerLease = 5

// requestLease sends a lease request to all voters if one is due.
func (m *Machine) requestLease(c Record) {
	if m.cfg.Lease.Length <= 0 || m.now < m.nextRequest {
		return
	}
	m.nextRequest = m.now + m.cfg.Lease.Length/renewalsPerLease
	request := LeaseRequest{
		Target: m.cfg.Target, Term: c.Term, Incarnation: m.cfg.Incarnation, Number: m.lease.Request(m.now, m.scope),
		Length: m.cfg.Lease.Length, Positions: m.wanted,
	}
	for _, p := range m.voters.Members {
		if p == m.cfg.Self {
			m.onRequest(Requested{From: p, Request: request})
			continue
		}
		m.do(SendRequest{To: p, Request: request})
	}
}

func (m *Machine) granted(e Granted) {
	m.markSeen(e.From)
	g := e.Grant
	if g.Target == m.cfg.Target && g.Term == m.mine && g.Incarnation == m.cfg.Incarnation && m.participates(e.From) && g.ConfigVersion < maxNumber {
		m.lease.Granted(lease.Grant{Voter: string(e.From), ConfigVersion: g.ConfigVersion, Number: g.Number})
	}
}

// quorum adapts hasQuorum to lease.Quorum.
func (m *Machine) quorum(has func(string) bool) bool {
	return m.hasQuorum(func(p PeerID) bool { return has(string(p)) })
}

// raise reserves more offsets with an immediate lease request.
func (m *Machine) raise(positions []Position) {
	c := m.own().claim
	if checkPositions(positions) == "" && c != nil && c.Stage == Open && m.mine == c.Term {
		m.want(positions)
		m.nextRequest = 0
	}
}

func (m *Machine) want(positions []Position) {
	positions = slices.Clone(positions)
	before := ByLog(m.wanted)
	for i, p := range positions { // a greater scope must include all smaller ones
		if w, known := before[p.Log]; known {
			positions[i] = w.Merge(p)
		}
	}
	m.scope++
	m.wanted = positions
	granted := m.lease.Scope(m.voters.Version, m.quorum)
	// Keep the granted scope, and the one before the new scope, whose grants may still be in flight.
	maps.DeleteFunc(m.scopes, func(scope uint64, _ []Position) bool {
		superseded := scope > granted && scope+1 < m.scope
		return scope < granted || superseded
	})
	if m.scopes == nil {
		m.scopes = map[uint64][]Position{}
	}
	m.scopes[m.scope] = positions
}

// extend emits an Extend if a quorum has extended the lease.
func (m *Machine) extend(c Record) {
	until := m.lease.Until(m.voters.Version, m.quorum)
	positions, ok := m.offsets()
	if c.Stage != Open || !ok || until <= max(m.now, m.extended) || m.of != m.voters.Version {
		return
	}
	m.serving, m.extended = true, until
	m.do(Extend{Term: c.Term, Until: until, Positions: positions})
}

// offsets returns the reserved offsets that a quorum has on disk.
func (m *Machine) offsets() (positions []Position, ok bool) {
	granted, best := m.lease.Scope(m.voters.Version, m.quorum), uint64(0)
	for scope, reserved := range m.scopes {
		if scope <= granted && scope > best {
			best = scope
			positions = reserved
			ok = true
		}
	}
	return positions, ok
}

// checkExpiry fences a master whose lease has expired.
func (m *Machine) checkExpiry() {
	if m.serving && m.now >= m.extended {
		m.serving = false
		m.extended = 0
		m.since = m.now
		m.do(Fence{Term: m.mine, Why: "its lease has expired: too few voters are reachable"})
	}
}

// fence stops a term that is serving or about to serve.
func (m *Machine) fence(t Term, why string) {
	if m.serving || m.planned {
		m.serving = false
		m.planned = false
		m.extended = 0
		m.do(Fence{Term: t, Why: why})
	}
}

// LeaseLeft returns how much longer the master may serve, or 0.
func (m *Machine) LeaseLeft(now time.Duration) time.Duration {
	if !m.serving {
		return 0
	}
	return max(m.extended-now, 0)
}
