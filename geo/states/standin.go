package states

import (
	"fmt"
	"slices"
	"time"

	"geomq/geo"
)

// wantsToStandIn tells whether this region is to take over another one's work now.
func (m *Machine) wantsToStandIn(region geo.Region) (alone, wanted bool) {
	if _, joined := m.decided[region]; !joined || m.cfg.Terms.Manual {
		return false, false
	}
	var delay time.Duration
	able := false
	if alone = m.alone(region); alone || m.orphaned(region) {
		delay, able = m.delay(region) // only then: it has all voters asked about each region in front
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

// orphaned tells whether nobody who serves does a region's work.
func (m *Machine) orphaned(region geo.Region) bool {
	s := m.decided.Of(region)
	if s.StandIn == m.cfg.Self {
		return false
	}
	return m.lost(s.StandIn) || s.StandIn != region && m.decided.Of(s.StandIn).State != Up
}

// alone tells whether the other one of two voters is silent, and the terms allow to
// stand in for it. It takes twice as long as a majority would.
func (m *Machine) alone(region geo.Region) bool {
	return m.mayDecideAlone() &&
		m.decided.Of(region).StandIn == region && m.failed(region, 2*m.cfg.Terms.DownAfter)
}

// delay is how long this region waits for those in front of it to stand in for
// another one; able is false where it can't do so itself.
func (m *Machine) delay(region geo.Region) (wait time.Duration, able bool) {
	for _, next := range m.cfg.after(region) {
		if m.lost(next) || m.impaired(next) || m.decided.Of(next).State != Up {
			continue
		}
		if next == m.cfg.Self {
			return wait, m.able()
		}
		wait += m.cfg.Terms.Turn
	}
	return 0, false
}

// returning tells whether the own region was given up, or handed its work over
// before this process began, and wants it again.
func (m *Machine) returning() bool {
	s, known := m.decided[m.cfg.Self]
	return known && s.State != Up && !s.Forced && !m.own.Ordered
}

// wantsHome tells whether the own region is to take its work back now, alone if it has to.
func (m *Machine) wantsHome() (alone, wanted bool) {
	stranded := m.stranded() // keeps time, so it is always asked
	switch {
	case m.deserted():
		return true, true
	case m.well == 0 || !m.able():
		return false, false
	case stranded:
		return false, true
	case !m.returning():
		return false, false
	case m.decided.Of(m.cfg.Self).State == Draining: // it was broken off, and had handed nothing over
		return false, true
	}
	return false, !m.lags() && !m.cfg.Terms.Stay && m.now-m.well >= m.patience(m.cfg.Self)
}

// deserted tells whether the other one of two voters, which does the own region's work, is
// silent, and the terms allow to take it back without its vote.
func (m *Machine) deserted() bool {
	s := m.decided.Of(m.cfg.Self)
	return m.mayDecideAlone() && s.State.Away() && m.failed(s.StandIn, 2*m.cfg.Terms.DownAfter)
}

func (m *Machine) mayDecideAlone() bool {
	return m.cfg.Terms.Alone && !m.cfg.Terms.Manual && len(m.cfg.voters()) == 2 && m.able()
}

// lags tells whether something is on its way between the own region and another one
// that answers.
func (m *Machine) lags() bool { return len(m.lacked()) > 0 || len(m.lacking(m.cfg.Self)) > 0 }

// lacked are the regions that answer and whose logs the own one has not all of. What an order
// holds back is not waited for: it may do so for weeks, and its price is only that consumer groups
// don't find there what was finished elsewhere, and work on some messages twice.
func (m *Machine) lacked() (late []geo.Region) {
	for _, other := range m.cfg.Regions {
		if _, heard := m.sight(other); other != m.cfg.Self && heard && !m.impaired(other) && slices.Contains(m.own.Behind, other) && !slices.Contains(m.own.Paused, other) {
			late = append(late, other)
		}
	}
	return late
}

// lacking are the regions that answer and have yet to get entries of this one. What an order
// holds back there is not waited for either: the region itself has it, and does its work on it.
func (m *Machine) lacking(region geo.Region) (late []geo.Region) {
	for _, other := range m.cfg.Regions {
		s, heard := m.sight(other)
		if other == m.cfg.Self {
			s, heard = Sight{Behind: m.own.Behind, Paused: m.own.Paused}, true
		}
		if other != region && heard && !m.impaired(other) && slices.Contains(s.Behind, region) && !slices.Contains(s.Paused, region) {
			late = append(late, other)
		}
	}
	return late
}

// Successor is the region that would stand in for another one now; ok is false where
// none serves.
func (m *Machine) Successor(region geo.Region) (next geo.Region, ok bool) {
	for _, next := range m.cfg.after(region) {
		if m.serves(next) {
			return next, true
		}
	}
	return "", false
}

// Serves tells whether a region could stand in for others now.
func (m *Machine) Serves(region geo.Region) bool { return m.serves(region) }

func (m *Machine) serves(region geo.Region) bool {
	if region == m.cfg.Self && m.faulty(region) {
		return false
	}
	return !m.lost(region) && !m.unavailable(region, m.cfg.Terms.DownAfter) && m.decided.Of(region).State == Up
}

// Silent returns the other voters that are impaired, or have not been heard for Terms.SuspectAfter.
func (m *Machine) Silent() (silent []geo.Region) {
	for _, v := range m.cfg.voters() {
		if m.unavailable(v, m.cfg.Terms.SuspectAfter) {
			silent = append(silent, v)
		}
	}
	return silent
}

// Unsure are the voters that this one has not heard of yet, so soon after its start that
// they may answer nevertheless.
func (m *Machine) Unsure() (unsure []geo.Region) {
	for _, v := range m.cfg.voters() {
		if _, ok := m.heard[v]; !ok && v != m.cfg.Self && !m.silent(v, m.cfg.Terms.SuspectAfter) {
			unsure = append(unsure, v)
		}
	}
	return unsure
}

// Silence is for how long nothing was heard of a voter, zero while it answers.
func (m *Machine) Silence(voter geo.Region) time.Duration {
	if !m.silent(voter, m.cfg.Terms.SuspectAfter) {
		return 0
	}
	if at, ok := m.heard[voter]; ok {
		return m.now - at
	}
	return m.now - m.start
}

// Unfit says why the own region can't take its work back now, or nothing. Where a person
// answers for those that are silent, it need not hear them.
func (m *Machine) Unfit(answered bool) string {
	switch {
	case m.own.Fault != "":
		return m.own.Fault
	case !m.own.Serves:
		return "its logs are not open"
	case m.well == 0 && !answered:
		return "it and a majority of the voters don't hear each other"
	}
	if late := m.lacked(); len(late) > 0 {
		return onTheWay(late[0], m.cfg.Self)
	}
	if late := m.lacking(m.cfg.Self); len(late) > 0 {
		return onTheWay(m.cfg.Self, late[0])
	}
	return ""
}

func onTheWay(from, to geo.Region) string {
	return fmt.Sprintf("entries are still on their way from %s to %s; what holds them back, and what helps, says geomq link explain %s:%s", from, to, from, to)
}
