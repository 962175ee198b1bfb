package gateway

import (
	"cmp"
	"slices"
	"time"

	"geomq/geo"
)

// A region moves ahead of another only if its round-trip time is clearly lower, so that jitter does not change the
// order.
const (
	nearerRatio = 0.75
	minRTTGain  = 2 * time.Millisecond
)

// rank is an element of the order of regions by round-trip time.
type rank struct {
	region geo.Region
	rtt    time.Duration // round-trip time to the nearest backend, or 0 if unknown
}

// Choose returns the backends to try for a new connection, best first. It omits those that must not be used.
func (m *Machine) Choose() []Backend {
	candidates := m.route(allLogs)
	backends := make([]Backend, len(candidates))
	for i, h := range candidates {
		backends[i] = h.Backend
	}
	return backends
}

// route is like candidates, but puts another region first if that serves the given logs better.
func (m *Machine) route(logs logSet) []*health {
	candidates := m.candidates()
	if len(candidates) == 0 {
		return nil
	}
	best := m.compareOffers(candidates[0], nil, logs)
	if best == candidates[0] {
		return candidates
	}
	var first, rest []*health
	for _, h := range candidates {
		if h.equivalent(best) {
			first = append(first, h)
		} else {
			rest = append(rest, h)
		}
	}
	return append(first, rest...)
}

// candidates returns the backends that may be used, best first, regardless of their logs.
func (m *Machine) candidates() []*health {
	candidates := slices.DeleteFunc(slices.Clone(m.backends), func(h *health) bool { return h.state.tier() == never })
	slices.SortStableFunc(candidates, m.better)
	return candidates
}

// better compares two backends for a new connection.
func (m *Machine) better(a, b *health) int {
	return cmp.Or(
		compare(a.state.tier(), b.state.tier()),
		m.comparePreference(a, b),
		compare(m.distance(a.Region), m.distance(b.Region)),
		compare(suspicion(a.state), suspicion(b.state)),
		compare(a.Preference, b.Preference),
		compare(a.open-a.ending, b.open-b.ending),
		compare(a.rtt, b.rtt),
	)
}

// suspicion orders the states within a tier.
func suspicion(s State) int {
	switch s {
	case StateUp, StateRecovering, StateReturning, StateRefusing:
		return 0
	case StateUnknown, StateDead:
		return 1
	}
	return 2
}

// comparePreference compares the regions of two backends: the local region comes first, then those that lack the fewest
// logs, then Options.Prefer, and then the failover order.
func (m *Machine) comparePreference(a, b *health) int {
	switch {
	case a.Region == b.Region:
		return 0
	case a.Region == m.opts.Region:
		return -1
	case b.Region == m.opts.Region:
		return 1
	}
	return cmp.Or(
		compare(a.MissingLogs, b.MissingLogs),
		compare(m.preference(a.Region), m.preference(b.Region)),
		compare(a.Rank, b.Rank),
	)
}

// preference returns a region's position in Options.Prefer. Unlisted regions share the last one.
func (m *Machine) preference(region geo.Region) int {
	if i := slices.Index(m.opts.Prefer, region); i >= 0 {
		return i
	}
	return len(m.opts.Prefer)
}

// distance returns a region's position in the order by round-trip time.
func (m *Machine) distance(region geo.Region) int {
	return slices.IndexFunc(m.order, func(r rank) bool { return r.region == region })
}

// rank sorts the regions by round-trip time, with hysteresis.
func (m *Machine) rank() {
	rtts := map[geo.Region]time.Duration{}
	for _, h := range m.backends {
		best := rtts[h.Region] // zero means not measured
		faster := h.rtt != 0 && h.rtt < best
		if best == 0 || faster {
			rtts[h.Region] = h.rtt
		}
		if !slices.ContainsFunc(m.order, func(r rank) bool { return r.region == h.Region }) {
			m.order = append(m.order, rank{region: h.Region})
		}
	}
	m.order = slices.DeleteFunc(m.order, func(r rank) bool { _, ok := rtts[r.region]; return !ok })
	for i := range m.order {
		m.order[i].rtt = rtts[m.order[i].region]
	}
	for i := 1; i < len(m.order); i++ {
		for j := i; j > 0 && m.order[j].nearer(m.order[j-1]); j-- {
			m.order[j], m.order[j-1] = m.order[j-1], m.order[j]
		}
	}
}

// nearer reports whether r is sufficiently closer than other to move ahead of it.
func (r rank) nearer(other rank) bool {
	if r.rtt == 0 || other.rtt == 0 {
		return r.rtt != 0
	}
	return float64(r.rtt) < nearerRatio*float64(other.rtt) && other.rtt-r.rtt >= minRTTGain
}

func compare[T cmp.Ordered](a, b T) int { return cmp.Compare(a, b) }
