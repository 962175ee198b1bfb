package gateway

import (
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/serving"
	"geomq/geo/states"
)

// Machine decides where new connections go and which connections must close. It is not safe for concurrent use.
type Machine struct {
	opts     Options
	backends []*health // by name
	order    []rank    // regions by round-trip time
	// reports has the last report of each region, even after its backends are no longer listed.
	reports map[geo.Region]*serving.Report
	last    time.Time // time of the last event
}

// NewMachine returns a Machine with no backends.
func NewMachine(opts Options) *Machine {
	return &Machine{opts: opts.withDefaults(), reports: map[geo.Region]*serving.Report{}}
}

// Step applies an event and returns the resulting actions. now must not decrease between calls. Events about unknown
// backends are ignored.
func (m *Machine) Step(now time.Time, event Event) []Action {
	m.advance(now)
	if e, ok := event.(Listed); ok {
		m.list(e.Entries)
	} else {
		m.apply(event)
	}
	return m.reconcile(now, event)
}

// advance accounts for the time since the last event. It is capped, because a suspended gateway cannot have received
// probe replies and must not declare backends dead.
func (m *Machine) advance(now time.Time) {
	if !m.last.IsZero() {
		elapsed := min(max(now.Sub(m.last), 0), 2*m.opts.Beat)
		for _, h := range m.backends {
			h.advance(elapsed, m.opts)
		}
	}
	m.last = now
}

func (m *Machine) apply(event Event) {
	switch e := event.(type) {
	case Answered:
		m.with(e.Backend, func(h *health) { h.answered(e) })
	case Flowed:
		m.with(e.Backend, func(h *health) { h.idle = 0 })
	case Refused:
		m.with(e.Backend, func(h *health) { h.refused = orElse(e.Why, "connection refused") })
	case Missed:
		m.with(e.Backend, func(h *health) { h.missed = orElse(e.Why, "could not connect") })
	case Readiness:
		m.with(e.Backend, func(h *health) {
			h.updateReadiness(e)
			if e.report != nil {
				m.reports[h.Region] = e.report
			}
		})
	case Tick:
		m.settle()
	case Opened:
		m.with(e.Backend, func(h *health) { h.open++ })
	case Closed:
		m.with(e.Backend, func(h *health) { h.open, h.ending = max(h.open-1, 0), max(h.ending-1, 0) })
	}
}

func (m *Machine) with(name string, change func(*health)) {
	if h := m.backend(name); h != nil {
		change(h)
	}
}

func (m *Machine) backend(name string) *health {
	for _, h := range m.backends {
		if h.Name == name {
			return h
		}
	}
	return nil
}

// list applies the Directory's list. A backend whose address has changed starts with fresh health.
func (m *Machine) list(entries []Entry) {
	for _, h := range m.backends {
		h.listed = false
	}
	for _, e := range entries {
		h := m.backend(e.Name)
		if h == nil {
			h = &health{state: StateUnknown, shown: StateUnknown, since: m.last}
			m.backends = append(m.backends, h)
		}
		if h.NATS != e.NATS && h.NATS != "" {
			*h = health{state: h.state, shown: h.shown, why: h.why, since: h.since, open: h.open, ending: h.ending}
		}
		h.Entry, h.listed = e, true
	}
	slices.SortFunc(m.backends, func(a, b *health) int { return compare(a.Name, b.Name) })
}

// settle applies the backends' answers about their logs.
func (m *Machine) settle() {
	for _, h := range m.backends {
		h.answers.settle(h.ready.latest, m.opts)
		h.trouble = h.answers.trouble()
	}
	troubled := m.masterIsTroubled()
	for _, h := range m.backends {
		h.reserve = troubled && h.Region != m.opts.Region && h.reportsState(states.Up)
		h.avoided = h.trouble != "" && m.compareOffers(h, nil, allLogs) != h
	}
}

// reconcile re-evaluates every backend after an event, and returns the resulting actions.
func (m *Machine) reconcile(now time.Time, event Event) []Action {
	var actions []Action
	for _, h := range m.backends {
		if from, changed := h.updateState(now, m.opts); changed {
			actions = append(actions, Changed{Backend: h.Name, From: from, To: h.shown, Why: h.why})
		}
	}
	m.rank()
	tick, isTick := event.(Tick)
	for _, h := range m.backends {
		switch {
		case h.evicts():
			if c := m.evict(h); c.Count > 0 {
				actions = append(actions, c)
			}
		case isTick:
			actions = append(actions, m.relocate(h, tick.connections)...)
		}
	}
	m.backends = slices.DeleteFunc(m.backends, func(h *health) bool { return !h.listed && h.open == 0 })
	return actions
}

// evict returns the connections to close now at a backend that all clients must leave, and counts them as closing.
func (m *Machine) evict(h *health) Close {
	c := Close{Backend: h.Name, Count: h.open - h.ending, Trip: h.rtt}
	switch {
	case h.state == StateFenced:
		c.Cause = CauseFenced
	case h.state == StateLapsed:
		c.Cause = CauseLapsed
	case !m.hasAlternative(h):
		h.allowance = 0 // tokens accrue only while clients are being moved
		return Close{}
	case h.state == StateDead:
		c.Cause = CauseDead
	default:
		c.Cause = CauseDrained
		c.Count = h.take(c.Count)
		return c
	}
	h.ending = h.open
	return c
}

// hasAlternative reports whether another backend can take h's clients.
func (m *Machine) hasAlternative(h *health) bool {
	return slices.ContainsFunc(m.backends, func(other *health) bool { return m.canReplace(other, h) })
}

// canReplace reports whether other can take h's clients. If all backends stalled together, as on an overloaded machine,
// the first to recover takes no clients until the others have had time to answer too.
func (m *Machine) canReplace(other, h *health) bool {
	if other == h {
		return false
	}
	stable := other.healthy >= m.opts.DeadAfter
	switch other.state {
	case StateUp:
		return true
	case StateRecovering:
		return stable
	case StateReturning: // it is catching up, but accepts the publishes that h rejects
		return stable && h.state == StateUnready
	case StateUnready: // some of its logs may work
		return stable && h.state == StateDead && other.Region != h.Region && other.answers.detailed
	}
	return false
}

// movable returns how many connections could be moved away from a backend, and from its region. It reports whether the
// backend's connections are being moved.
func (m *Machine) movable(name string) (atBackend, inRegion int, moving bool) {
	h := m.backend(name)
	if h == nil {
		return 0, 0, false
	}
	if m.hasAlternative(h) {
		atBackend = h.open
	}
	elsewhere := slices.ContainsFunc(m.backends, func(other *health) bool { return other.Region != h.Region && other.state == StateUp })
	for _, other := range m.backends {
		if elsewhere && other.Region == h.Region {
			inRegion += other.open
		}
	}
	return atBackend, inRegion, h.state == StateDraining && (atBackend > 0 || inRegion > 0)
}

// Serves reports whether any backend is considered able to serve clients.
func (m *Machine) Serves() bool {
	return slices.ContainsFunc(m.backends, func(h *health) bool { return h.state.tier() < 2 })
}
