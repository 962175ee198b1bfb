package gateway

import (
	"maps"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/serving"
	"geomq/geo/states"
)

// A backend that is dead, fenced or draining loses all its clients. This file decides when a client leaves a backend
// that it could keep, which depends on the logs that it uses.

// census counts the connections that could be moved now, by backend and by the logs that they use.
type census map[string]map[logSet]int

// relocate returns the actions that move h's clients to better backends. Without a census, all logs count for every
// connection.
func (m *Machine) relocate(h *health, connections *census) (actions []Action) {
	counts := map[logSet]int{allLogs: h.open - h.ending}
	if connections != nil {
		counts = (*connections)[h.Name]
	}
	moving := false
	for _, logs := range slices.Sorted(maps.Keys(counts)) {
		to, cause := m.destination(h, logs)
		if to == h {
			continue
		}
		if logs == allLogs && !m.mayReconnect(h, logs) {
			continue
		}
		moving = true
		if count := h.take(counts[logs]); count > 0 {
			actions = append(actions, Close{Backend: h.Name, Count: count, Cause: cause, Trip: h.rtt, logs: logs})
		}
	}
	if !moving {
		h.allowance = 0 // tokens accrue only while clients are being moved
	}
	return actions
}

// mayRelocate reports whether any client of a backend could be better off elsewhere. It saves the census otherwise.
func (m *Machine) mayRelocate(h *health) bool {
	return h.open > 0 && (h.Region != m.opts.Region || h.state == StateUnready || h.trouble != "")
}

// destination returns the best backend for a client of from that uses the given logs, which may be from itself.
func (m *Machine) destination(from *health, logs logSet) (*health, Cause) {
	// A client without logs talks to other clients, or uses a stream of its own. Unless its region is isolated, most of those
	// clients stay there, so it must too.
	atHome := from.Region == m.opts.Region && from.state != StateUnready
	if logs == noLogs && atHome && from.answers.detailed && !from.answers.report.Isolated {
		return from, ""
	}
	names := m.namesOf(logs, from)
	preferred := slices.DeleteFunc(m.candidates(), func(to *health) bool {
		if from.state == StateUnready {
			return !m.canReplace(to, from)
		}
		return !m.mayFailBack(to, from, names)
	})
	to := m.compareOffers(from, preferred, logs)
	if from.state != StateUnready && slices.Contains(preferred, to) {
		return to, CauseFailback
	}
	return to, CauseUnready
}

// mayFailBack reports whether to is in a more preferred region than from, and has been healthy for long enough.
// Round-trip times are ignored, because they vary and would make clients flap.
func (m *Machine) mayFailBack(to, from *health, names []geo.LogName) bool {
	if m.opts.Stay || m.comparePreference(to, from) >= 0 {
		return false
	}
	return to.state == StateUp && to.healthy >= m.opts.HomeAfter && !slices.ContainsFunc(names, to.answers.recovering)
}

// compareOffers returns the backend that a client of from should use. It takes one of preferred if it loses nothing
// there, and one in any other region only if it gains.
func (m *Machine) compareOffers(from *health, preferred []*health, logs logSet) *health {
	names := m.namesOf(logs, from)
	backends := append(slices.Clone(preferred), from)
	var offers []serving.Offer
	for _, h := range backends {
		offers = append(offers, m.offer(h, names, from))
	}
	for _, h := range m.candidates() {
		if h.Region == from.Region || slices.Contains(preferred, h) || h.reportsState(states.Draining, states.Drained) {
			continue
		}
		offer := m.offer(h, names, from)
		// A backend that is not up must offer a further log. If its region has failed over, the groups of the other logs
		// are served elsewhere, so the client must also be known to use that log.
		offersMore := h.responds() && offer.Adds(offers[len(preferred)])
		needed := offersMore && (h.Standing == Serving || len(logs.names()) > 0)
		if h.state == StateUp || needed {
			backends = append(backends, h)
			offers = append(offers, offer)
		}
	}
	return backends[serving.Choose(offers, len(preferred))]
}

// offer returns h's answers for a client of from.
func (m *Machine) offer(h *health, names []geo.LogName, from *health) serving.Offer {
	offer := make(serving.Offer, len(names))
	for i, name := range names {
		summarised := !h.answers.detailed || name == anyLog
		switch {
		case summarised && h.MissingLogs > from.MissingLogs: // this may be a log that it lacks
		case summarised && h.MissingLogs > 0 && from.answers.detailed && !from.answers.of(name).latest.Delivers: // likewise
		case h != from && h.state == StateUnready && h.ready.latest: // it has just started
			offer[i] = h.answers.of(name).latest
		case h != from && h.ready.known:
			offer[i] = h.answers.of(name).worst()
		case from.ready.known: // a backend without an admin API is assumed to be as good as from
			offer[i] = from.answers.of(name).best()
		default:
			offer[i] = serving.Full()
		}
		if h.Region == m.opts.Region { // groups fail back despite a paused link, and their members must follow
			offer[i].Stale = false
		}
	}
	return offer
}

// namesOf returns the logs that count for a client of from. Those are only logs of the gateway's region. Otherwise, its
// clients would never return from a region that stores further logs.
func (m *Machine) namesOf(logs logSet, from *health) []geo.LogName {
	report := m.reports[m.opts.home()]
	names := logs.names()
	if report != nil {
		names = slices.DeleteFunc(names, func(name geo.LogName) bool {
			_, stored := report.Logs[name]
			return !stored
		})
	} else {
		report = from.answers.report
	}
	switch {
	case len(names) > 0:
		return names
	case from.Region == m.opts.home() && from.answers.detailed:
		// While a region's nodes are reloaded one by one, another node may already report a new log. That must not move
		// the clients of this one.
		report = from.answers.report
	case report == nil:
		return []geo.LogName{anyLog}
	}
	return slices.Collect(maps.Keys(report.Logs))
}

// mayReconnect reports whether a client of from that cannot be moved should be disconnected instead. Its next connection
// is routed before its logs are known, and could end up in the same region, or in a worse one.
func (m *Machine) mayReconnect(from *health, logs logSet) bool {
	if from.evicts() {
		return true
	}
	to, _ := m.destination(from, logs)
	next := m.route(allLogs)[0] // from itself is a candidate
	switch {
	case to == from, next == from:
		return false
	case next.Region == from.Region:
		return to.Region == from.Region
	}
	names := m.namesOf(logs, from)
	return m.offer(next, names, from).Covers(m.offer(from, names, from))
}

// targets returns the backends to try for a client that is being moved away from a backend, best first.
func (m *Machine) targets(from *health, logs logSet) []*health {
	if from.evicts() {
		return slices.DeleteFunc(m.route(logs), func(h *health) bool { return h.state.tier() >= 2 })
	}
	to, _ := m.destination(from, logs)
	if to == from {
		return nil
	}
	return slices.DeleteFunc(m.candidates(), func(h *health) bool { return !h.equivalent(to) })
}

// recoveryGrace is how long clients wait for a new master to open its logs.
const recoveryGrace = 10 * time.Second

// masterIsTroubled reports whether the gateway's region has an elected master, and that has recently failed to serve a
// log. The Directory of such a region lists all others as draining, so that clients wait for the next master when one
// fails. That must not keep them at a master that refuses their publishes.
func (m *Machine) masterIsTroubled() bool {
	return slices.ContainsFunc(m.backends, func(h *health) bool {
		isMaster := h.Region == m.opts.Region && !h.Until.IsZero()
		staysClosed := h.state == StateUnready && m.last.Sub(h.since) >= recoveryGrace
		return isMaster && h.responds() && (staysClosed || h.answers.recentlyTroubled())
	})
}
