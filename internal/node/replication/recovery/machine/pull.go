package machine

import (
	"cmp"
	"slices"

	"geomq/geo"
)

// pullBack returns a PullBack if any holder has entries that the origin is missing. The sources are the holders that
// reach furthest.
func (m *Machine) pullBack() (PullBack, bool) {
	next := m.own.Last + 1
	ahead := slices.DeleteFunc(slices.Clone(m.holders), func(h *holder) bool {
		return !h.current || h.exhausted || !h.agrees() || m.furthest(h) <= m.position(m.own) ||
			m.start(h) > m.lastContiguous(h)+1 // its entries no longer belong to any epoch
	})
	connects := func(h *holder) bool { return m.start(h) <= next }
	if slices.ContainsFunc(ahead, connects) {
		ahead = slices.DeleteFunc(ahead, func(h *holder) bool { return !connects(h) })
	}
	if len(ahead) == 0 {
		return PullBack{}, false
	}
	through := geo.Offset(0)
	for _, h := range ahead {
		through = max(through, m.lastContiguous(h))
	}
	ahead = slices.DeleteFunc(ahead, func(h *holder) bool { return m.lastContiguous(h) < through })
	slices.SortStableFunc(ahead, func(a, b *holder) int {
		return cmp.Or(cmp.Compare(m.start(a), m.start(b)), -cmp.Compare(len(a.extent.Epochs), len(b.extent.Epochs)))
	})
	pull := PullBack{First: m.start(ahead[0]), Through: through}
	ahead = slices.DeleteFunc(ahead, func(h *holder) bool { return m.start(h) > pull.First })
	table := ahead[0].extent.Epochs
	if pull.First > next {
		table = begun(table, pull.First)
		pull.Table = table
		ahead = slices.DeleteFunc(ahead, func(h *holder) bool { return len(h.extent.Epochs) < len(table) })
	}
	if len(table) < len(m.own.Epochs) {
		pull.KeepEpochs = len(table)
	}
	pull.From, pull.description = regions(ahead), m.describePullBack(ahead, pull)
	return pull, true
}

// begun returns the epochs of table that start at or before first. Later ones depend on entries that have not been
// fetched; the link adopts them as it goes.
func begun(table geo.Epochs, first geo.Offset) geo.Epochs {
	n := 1
	for n < len(table) && table[n].First <= first {
		n++
	}
	return table[:n:n]
}

// start returns the first needed offset that the holder has. Entries that retention had removed here before a rebuild
// are not fetched.
func (m *Machine) start(h *holder) geo.Offset {
	return max(m.own.Last+1, h.extent.First, m.holes.first)
}

// furthest is like position, but stops at the holder's own first gap.
func (m *Machine) furthest(h *holder) geo.Offset {
	if given := m.lastContiguous(h); given < m.reach(h.extent) {
		return given
	}
	return m.position(h.extent)
}
