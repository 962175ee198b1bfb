package states

import (
	"errors"
	"fmt"

	"geomq/geo"
)

// ErrNoSuccessor means that a region cannot be drained because no other region can take over.
var ErrNoSuccessor = errors.New("no other region can take over")

// DrainTarget returns the region to which this draining region should hand over. If all remaining regions are draining
// at once, the first by name proceeds, and the others get an error that wraps ErrNoSuccessor. The first must wait until
// one of them serves again; until then, next is empty.
//
// Before handing over, the caller must read all decisions that next has made since this drain was recorded. The last
// region to start draining then always finds no successor, whatever the others saw.
func (m *Machine) DrainTarget() (next geo.Region, err error) {
	if next, ok := m.Successor(m.cfg.Self); ok {
		return next, nil
	}
	wait := false
	for _, other := range m.cfg.Regions {
		if other == m.cfg.Self || m.decided.Of(other).State != Draining || m.unavailable(other, m.cfg.Terms.DownAfter) {
			continue
		}
		if other < m.cfg.Self {
			return "", fmt.Errorf("%w: %s is being drained at the same time, and no other region is serving", ErrNoSuccessor, other)
		}
		wait = true
	}
	if wait {
		return "", nil
	}
	return "", fmt.Errorf("%w: no other region is serving", ErrNoSuccessor)
}

// stranded reports whether this region has handed over, and no other region has been serving for a while. It then fails
// back even if an operator drained it.
func (m *Machine) stranded() bool {
	if !m.decided.Of(m.cfg.Self).State.Away() || m.othersServe() {
		delete(m.needed, m.cfg.Self)
		return false
	}
	since, ok := m.needed[m.cfg.Self]
	if !ok {
		since = m.now
		m.needed[m.cfg.Self] = since
	}
	return m.now-since >= m.cfg.Terms.Turn // gives other draining regions time to yield
}

// othersServe reports whether another region is up and not considered failed by a majority.
func (m *Machine) othersServe() bool {
	for _, other := range m.failoverOrder(m.cfg.Self) {
		if !m.lost(other) && m.decided.Of(other).State == Up {
			return true
		}
	}
	return false
}
