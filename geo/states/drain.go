package states

import (
	"errors"
	"fmt"

	"geomq/geo"
)

// ErrNoHeir says that a region can't be drained: nobody could do its work.
var ErrNoHeir = errors.New("nobody else could do its work")

// Heir is the region that the own one, which is being drained, is to hand its work
// to. Of several that are drained at once, with nobody else there, the first by name
// goes on, and the others yield: they get an error that wraps ErrNoHeir. The first has
// to wait until one of them serves again; next is empty as long.
//
// Whoever hands over must have read what next has decided since the own drain was
// written down. Then the last one to begin finds nobody, whatever the others saw.
func (m *Machine) Heir() (next geo.Region, err error) {
	if next, ok := m.Successor(m.cfg.Self); ok {
		return next, nil
	}
	wait := false
	for _, other := range m.cfg.Regions {
		if other == m.cfg.Self || m.decided.Of(other).State != Draining || m.unavailable(other, m.cfg.Terms.DownAfter) {
			continue
		}
		if other < m.cfg.Self {
			return "", fmt.Errorf("%w: %s is being drained at the same time, and no other region serves", ErrNoHeir, other)
		}
		wait = true
	}
	if wait {
		return "", nil
	}
	return "", fmt.Errorf("%w: no other region serves", ErrNoHeir)
}

// stranded tells whether the own region has given its work away, and nobody has been
// there to do it for a while. Then it comes home even if it was ordered away.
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
	return m.now-since >= m.cfg.Terms.Turn // who is about to yield gets the time to
}

// othersServe tells whether a majority could find another region that serves.
func (m *Machine) othersServe() bool {
	for _, other := range m.cfg.after(m.cfg.Self) {
		if !m.lost(other) && m.decided.Of(other).State == Up {
			return true
		}
	}
	return false
}
