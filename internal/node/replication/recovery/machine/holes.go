package machine

import (
	"fmt"
	"slices"

	"geomq/geo"
)

// Damage can leave a hole in the middle of a log. If other regions have the entries, the caller restores them in place.

// scanState is the result of scanning the origin's log and records.
type scanState struct {
	done bool
	// missing are the unexplained gaps.
	missing geo.Ranges
	// lost are all offsets ever written off, and nowhere those written off by this Machine.
	lost, nowhere geo.Ranges
	kept          []Kept
	// left is the reason why the gaps cannot be repaired.
	left string
	// first, last and epochs describe the log before it was deleted.
	first, last geo.Offset
	epochs      geo.Epochs
}

// onScan records a scan. If the log was deleted, it remembers the old start and epochs, which the new log does
// not have.
func (m *Machine) onScan(e ScanResult) {
	s := &m.holes
	if m.own.Last > 0 && e.Own.Last == 0 {
		s.first = m.own.First
		s.last = m.own.Last
		s.epochs = m.own.Epochs
	}
	if s.done {
		for _, r := range e.Lost {
			for _, part := range s.lost.Without(r) {
				s.nowhere = s.nowhere.Add(part)
			}
		}
	}
	s.done = true
	s.missing = e.Missing
	s.lost = e.Lost
	s.kept = e.Kept
	if e.Refused != "" {
		s.left = fmt.Sprintf("and cannot be repaired, because %s: links that need them halt with cause gap. Fix that, then restart the origin's node", e.Refused)
	}
	m.setOwn(e.Own)
}

// NeedsScan reports whether the caller must scan the origin's log for gaps. This is needed once if the tail may be
// lost.
func (m *Machine) NeedsScan() bool { return m.uncleanReason != "" && !m.holes.done && !m.made }

// Left returns the unexplained gaps that remain in the log, and the reason.
func (m *Machine) Left() (geo.Ranges, string) { return m.holes.missing, m.holes.left }

// repair decides how to handle gaps in the middle of the log. It reports false if there are none, or nothing can be
// done.
func (m *Machine) repair() (decision Decision, ok bool) {
	missing := m.holes.missing
	if m.uncleanReason == "" || len(missing) == 0 || m.holes.left != "" {
		return nil, false
	}
	nowhere := without(missing, m.copies(func(h *holder) bool { return true }))
	unserved := without(missing, m.copies(func(h *holder) bool { return h.ready }))
	unqueried := m.unqueried(len(nowhere) == 0)
	if len(unqueried) > 0 && m.elapsed < m.facts.RecoveryTimeout {
		return Wait{Until: m.facts.RecoveryTimeout, For: regions(unqueried), description: m.describeHoles(unqueried)}, true
	}
	switch diverged := m.findHolder(func(h *holder) bool { return h.known && h.exists && !h.agrees() }); {
	case diverged != nil:
		m.holes.left = m.describeDiverged(diverged)
	case len(nowhere) > 0 && len(unqueried) > 0, len(nowhere) == 0 && len(unserved) > 0:
		m.holes.left = m.describeUnqueried(unqueried)
	case len(nowhere) > 0 && m.facts.Migrating:
		m.holes.left = "and cannot be restored, because no region has them: migrate the stream into another log"
	case len(nowhere) > 0:
		return WriteOff{Offsets: nowhere, description: m.describeWriteOff(nowhere)}, true
	default:
		return m.rebuild(), true
	}
	return nil, false
}

// unqueried returns the regions that have not reported their gaps or, if serve is set, do not serve the log yet.
func (m *Machine) unqueried(serve bool) []*holder {
	return slices.DeleteFunc(slices.Clone(m.holders), func(h *holder) bool {
		switch {
		case !h.current:
			return false
		case !h.exists:
			return true // it has no copy, and so no gaps to report
		}
		return h.scanned && (h.ready || !serve)
	})
}

// copies returns the offsets that any of the selected holders has.
func (m *Machine) copies(selected func(*holder) bool) (have geo.Ranges) {
	for _, h := range m.holders {
		if !h.current || !h.scanned || !h.agrees() || !selected(h) {
			continue
		}
		for _, r := range h.missing.Without(geo.Range{First: h.extent.First, Last: m.reach(h.extent)}) {
			have = have.Add(r)
		}
	}
	return have
}

// rebuild returns a Rebuild that saves the entries that no other region has.
func (m *Machine) rebuild() Rebuild {
	own := geo.Ranges(nil).Add(geo.Range{First: m.own.First, Last: m.own.Last})
	keep := without(without(own, m.copies(func(h *holder) bool { return h.ready })), m.own.Epochs.Skipped())
	from := slices.DeleteFunc(slices.Clone(m.holders), func(h *holder) bool { return !h.current || !h.scanned || !h.ready || !h.agrees() })
	return Rebuild{Missing: m.holes.missing, Keep: keep, From: regions(from), description: m.describeRebuild()}
}

// putBack returns a PutBack if the next entry is one that was saved. It may start an epoch that the new log does not
// have yet.
func (m *Machine) putBack() (PutBack, bool) {
	known := m.table
	if m.holes.epochs.Extends(known) {
		known = m.holes.epochs
	}
	n := len(m.own.Epochs)
	for n < len(known) && m.own.Last >= known[n].PrevEnd && m.own.Last < known[n].First {
		n++
	}
	table, next := known[:n:n], m.own.Last+1
	if latest := table.Latest(); m.own.Last >= latest.PrevEnd {
		next = max(next, latest.First)
	}
	for _, kept := range m.holes.kept {
		if kept.Range.Contains(next) && kept.Epoch == table.At(next) && (n == len(known) || next <= known[n].PrevEnd) {
			back := PutBack{Range: geo.Range{First: next, Last: kept.Range.Last}}
			back.description = m.describePutBack(back.Range)
			if n > len(m.own.Epochs) {
				back.Table = table
			}
			return back, true
		}
	}
	return PutBack{}, false
}

// putBackDone records the result of a PutBack. One that made no progress is not retried.
func (m *Machine) putBackDone(e PutBackDone) {
	if e.Own.Last <= m.own.Last {
		m.holes.kept = nil
	}
	m.pulled = m.pulled || e.Own.Last > m.own.Last
	m.setOwn(e.Own)
}

// lastContiguous returns the last offset that can be pulled from a copy before its own first gap.
func (m *Machine) lastContiguous(h *holder) geo.Offset {
	reach, next := m.reach(h.extent), m.own.Last+1
	for _, r := range h.missing {
		for _, part := range m.holes.lost.Without(r) {
			if part.Last >= next {
				return min(reach, max(part.First, next)-1)
			}
		}
	}
	return reach
}

// without returns the offsets in all but not in some.
func without(all, some geo.Ranges) (left geo.Ranges) {
	for _, r := range all {
		for _, part := range some.Without(r) {
			left = left.Add(part)
		}
	}
	return left
}
