package states

import "geomq/geo"

// waking reports whether the machine's observations may still date from before a stall, or it has only just started.
func (m *Machine) waking() bool { return m.now-m.awake < m.cfg.Terms.SuspectAfter }

// Current reports whether, since the start or the last stall, a majority of voters has reported, or every voter has either been
// seen or counts as silent. A region that is cut off keeps working, so the second case cannot rule out a later decision.
func (m *Machine) Current() bool {
	reported := func(voter geo.Region) bool {
		_, recent := m.healthReport(voter)
		return recent || voter == m.cfg.Self
	}
	return !m.waking() && (m.majority(reported) || len(m.Unseen()) == 0)
}

// Unconfirmed reports whether the decision that another region is down or drained may be outdated. After a start the control logs
// are replayed in any order, and after a stall the region may have failed back long ago. The decision is confirmed by what has been
// observed since: the region is still unavailable, or it knows of no later decision itself.
func (m *Machine) Unconfirmed(region geo.Region) bool {
	decision := m.decided.Of(region)
	switch {
	case region == m.cfg.Self || !decision.State.Away():
		return false
	case m.waking():
		return true
	case m.lost(region) || m.unavailable(region, m.cfg.Terms.SuspectAfter):
		return false
	}
	s, recent := m.healthReport(region)
	return !recent || s.Term != decision.Term
}
