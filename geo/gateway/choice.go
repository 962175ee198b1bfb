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
	clearly      = 0.75
	clearlyAtAll = 2 * time.Millisecond
)

// rank is an element of the order of regions by round-trip time.
type rank struct {
	region geo.Region
	trip   time.Duration // of the nearest backend, or 0 if unknown
}

// Choose returns the backends to try for a new connection, best first. It omits those that must not be used.
func (m *Machine) Choose() []Backend {
	candidates := slices.DeleteFunc(slices.Clone(m.backends), func(h *health) bool { return h.state.tier() == never })
	slices.SortStableFunc(candidates, m.better)
	backends := make([]Backend, len(candidates))
	for i, h := range candidates {
		backends[i] = h.Backend
	}
	return backends
}

// better compares two backends for a new connection.
func (m *Machine) better(a, b *health) int {
	return cmp.Or(
		compare(a.state.tier(), b.state.tier()),
		compare(m.place(a.Region), m.place(b.Region)),
		compare(doubt(a.state), doubt(b.state)),
		compare(a.Preference, b.Preference),
		compare(a.open-a.ending, b.open-b.ending),
		compare(a.trip, b.trip),
	)
}

// suspicion orders the states within a tier.
func doubt(s State) int {
	switch s {
	case StateUp, StateRecovering, StateReturning, StateRefusing:
		return 0
	case StateUnknown, StateUnready, StateDead:
		return 1
	}
	return 2
}

// position returns a region's overall rank: the local region, then the preferred ones, then the rest by round-trip
// time.
func (m *Machine) place(region geo.Region) int {
	place := m.preference(region)
	if place == len(m.terms.Prefer) {
		place += max(slices.IndexFunc(m.order, func(r rank) bool { return r.region == region }), 0)
	}
	return place
}

// preference returns a region's configured rank. Unlisted regions share the last one.
func (m *Machine) preference(region geo.Region) int {
	if region == m.terms.Region {
		return -1
	}
	if i := slices.Index(m.terms.Prefer, region); i >= 0 {
		return i
	}
	return len(m.terms.Prefer)
}

// rank sorts the regions by round-trip time, with hysteresis.
func (m *Machine) rank() {
	trips := map[geo.Region]time.Duration{}
	for _, h := range m.backends {
		if best, ok := trips[h.Region]; !ok || best == 0 || h.trip != 0 && h.trip < best {
			trips[h.Region] = h.trip
		}
		if !slices.ContainsFunc(m.order, func(r rank) bool { return r.region == h.Region }) {
			m.order = append(m.order, rank{region: h.Region})
		}
	}
	m.order = slices.DeleteFunc(m.order, func(r rank) bool { _, ok := trips[r.region]; return !ok })
	for i := range m.order {
		m.order[i].trip = trips[m.order[i].region]
	}
	for i := 1; i < len(m.order); i++ {
		for j := i; j > 0 && m.order[j].nearer(m.order[j-1]); j-- {
			m.order[j], m.order[j-1] = m.order[j-1], m.order[j]
		}
	}
}

// nearer reports whether r is sufficiently closer than other to move ahead of it.
func (r rank) nearer(other rank) bool {
	if r.trip == 0 || other.trip == 0 {
		return r.trip != 0
	}
	return float64(r.trip) < clearly*float64(other.trip) && other.trip-r.trip >= clearlyAtAll
}

func compare[T cmp.Ordered](a, b T) int { return cmp.Compare(a, b) }
