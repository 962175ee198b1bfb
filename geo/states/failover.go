package states

import (
	"fmt"
	"slices"
	"time"

	"geomq/geo"
)

// wantsTakeover reports whether this region should take over for another one now.
func (m *Machine) wantsTakeover(region geo.Region) (alone, wanted bool) {
	if _, joined := m.decided[region]; !joined || m.cfg.Terms.Manual {
		return false, false
	}
	var delay time.Duration
	able := false
	if alone = m.alone(region); alone || m.orphaned(region) {
		delay, able = m.delay(region) // only when needed: it polls all voters about each preceding region
	}
	if !able {
		delete(m.needed, region)
		return false, false
	}
	since, ok := m.needed[region]
	if !ok {
		since = m.now
		m.needed[region] = since
	}
	return alone, m.now-since >= delay
}

// orphaned reports whether no serving region is responsible for a region.
func (m *Machine) orphaned(region geo.Region) bool {
	s := m.decided.Of(region)
	if s.StandIn == m.cfg.Self {
		return false
	}
	if m.lost(s.StandIn) {
		return true
	}
	return s.StandIn != region && m.decided.Of(s.StandIn).State != Up
}

// alone reports whether the other of two voters has failed and the options allow a takeover without it. It waits twice
// as long as a majority would.
func (m *Machine) alone(region geo.Region) bool {
	return m.mayDecideAlone() &&
		m.decided.Of(region).StandIn == region && m.failed(region, 2*m.cfg.Terms.DownAfter)
}

// failoverOrder returns the regions that take over for region, the first choice first.
func (m *Machine) failoverOrder(region geo.Region) []geo.Region {
	var order []geo.Region
	for _, candidate := range m.own.Placement.FailoverOrder(region, m.cfg.Regions) {
		order = append(order, candidate.Region)
	}
	return order
}

// delay returns how long this region waits for those before it in the failover order. able is false if it cannot take
// over.
func (m *Machine) delay(region geo.Region) (wait time.Duration, able bool) {
	for _, next := range m.failoverOrder(region) {
		if m.lost(next) || m.impaired(next) || m.decided.Of(next).State != Up {
			continue
		}
		if next == m.cfg.Self {
			return wait, m.canServe()
		}
		wait += m.cfg.Terms.Turn
	}
	return 0, false
}

// returning reports whether this region wants to fail back, after it was declared down or has restarted since it
// was drained.
func (m *Machine) returning() bool {
	s, known := m.decided[m.cfg.Self]
	return known && s.State != Up && !s.Forced && !m.own.Ordered
}

// wantsFailback reports whether this region should fail back now, and whether without a vote.
func (m *Machine) wantsFailback() (alone, wanted bool) {
	stranded := m.stranded() // always called, because it tracks time
	switch {
	case m.failoverRegionFailed():
		return true, true
	case m.healthySince == 0 || !m.canServe():
		return false, false
	case stranded:
		return false, true
	case !m.returning():
		return false, false
	case m.decided.Of(m.cfg.Self).State == Draining: // the drain was interrupted before the handover
		return false, true
	}
	return false, !m.lags() && !m.cfg.Terms.Stay && m.now-m.healthySince >= m.failbackDelay(m.cfg.Self)
}

// failoverRegionFailed reports whether the other of two voters has failed after it took over this region, or during a
// drain that has since been undone, and the options allow failback without its vote.
func (m *Machine) failoverRegionFailed() bool {
	if !m.mayDecideAlone() {
		return false
	}
	failed := func(region geo.Region) bool { return m.failed(region, 2*m.cfg.Terms.DownAfter) }
	s := m.decided.Of(m.cfg.Self)
	if s.State == Draining {
		return m.returning() && slices.ContainsFunc(m.cfg.Regions, failed)
	}
	return s.State.Away() && failed(s.StandIn)
}

func (m *Machine) mayDecideAlone() bool {
	return m.cfg.Terms.Alone && !m.cfg.Terms.Manual && len(m.cfg.voters()) == 2 && m.canServe()
}

// lags reports whether replication lags in either direction between this region and a reachable one.
func (m *Machine) lags() bool { return len(m.laggingFrom()) > 0 || len(m.laggingTo(m.cfg.Self)) > 0 }

// laggingFrom returns the reachable regions whose logs this region has not fully replicated. Paused replication is
// ignored: it may last for weeks, and only causes consumer groups to process some messages twice.
func (m *Machine) laggingFrom() (late []geo.Region) {
	for _, other := range m.cfg.Regions {
		if _, reported := m.healthReport(other); other != m.cfg.Self && reported && !m.impaired(other) && slices.Contains(m.own.Behind, other) && !slices.Contains(m.own.Paused, other) {
			late = append(late, other)
		}
	}
	return late
}

// laggingTo returns the reachable regions that have not fully replicated the logs of region. Paused replication is
// ignored here too, because region itself has those messages and processes them.
func (m *Machine) laggingTo(region geo.Region) (late []geo.Region) {
	for _, other := range m.cfg.Regions {
		s, reported := m.healthReport(other)
		if other == m.cfg.Self {
			s, reported = HealthReport{Behind: m.own.Behind, Paused: m.own.Paused}, true
		}
		if other != region && reported && !m.impaired(other) && slices.Contains(s.Behind, region) && !slices.Contains(s.Paused, region) {
			late = append(late, other)
		}
	}
	return late
}

// Successor returns the region that would take over for region now. It reports false if none is serving.
func (m *Machine) Successor(region geo.Region) (next geo.Region, ok bool) {
	for _, next := range m.failoverOrder(region) {
		if m.serves(next) {
			return next, true
		}
	}
	return "", false
}

// Serves reports whether a region could take over for others now.
func (m *Machine) Serves(region geo.Region) bool { return m.serves(region) }

func (m *Machine) serves(region geo.Region) bool {
	if region == m.cfg.Self && m.faulty(region) {
		return false
	}
	return !m.lost(region) && !m.unavailable(region, m.cfg.Terms.DownAfter) && m.decided.Of(region).State == Up
}

// Silent returns the other voters that are impaired, or have been unreachable for Options.SuspectAfter.
func (m *Machine) Silent() (silent []geo.Region) {
	for _, v := range m.cfg.voters() {
		if m.unavailable(v, m.cfg.Terms.SuspectAfter) {
			silent = append(silent, v)
		}
	}
	return silent
}

// Unseen returns the voters that have not been seen yet, but are still within the startup grace period.
func (m *Machine) Unseen() (unsure []geo.Region) {
	for _, v := range m.cfg.voters() {
		if _, ok := m.lastSeen[v]; !ok && v != m.cfg.Self && !m.silent(v, m.cfg.Terms.SuspectAfter) {
			unsure = append(unsure, v)
		}
	}
	return unsure
}

// Silence returns how long a voter has been unreachable, or zero if it responds.
func (m *Machine) Silence(voter geo.Region) time.Duration {
	if !m.silent(voter, m.cfg.Terms.SuspectAfter) {
		return 0
	}
	if at, ok := m.lastSeen[voter]; ok {
		return m.now - at
	}
	return m.now - m.start
}

// FailbackBlocker returns why this region cannot fail back now, or "". If answered is set, an operator has vouched for the
// unreachable voters, and no majority is needed.
func (m *Machine) FailbackBlocker(answered bool) string {
	switch {
	case m.own.Fault != "":
		return m.own.Fault
	case !m.own.Serves:
		return "its logs are not open; run geomq status for the reason, and try again when they are"
	case m.healthySince == 0 && !answered:
		return "it has no two-way connection with a majority of the voters"
	}
	if late := m.laggingFrom(); len(late) > 0 {
		return lagReason(late[0], m.cfg.Self)
	}
	if late := m.laggingTo(m.cfg.Self); len(late) > 0 {
		return lagReason(m.cfg.Self, late[0])
	}
	return ""
}

func lagReason(from, to geo.Region) string {
	return fmt.Sprintf("messages are still being replicated from %s to %s; for the cause and remedy, run geomq link explain %s:%s", from, to, from, to)
}
