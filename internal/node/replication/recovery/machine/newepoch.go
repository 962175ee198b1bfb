package machine

import (
	"fmt"

	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
)

// newEpoch plans the next epoch.
func (m *Machine) newEpoch() NewEpoch {
	epoch := geo.Epoch{
		Number:  m.number(),
		PrevEnd: max(m.own.Last, m.table.Latest().First-1),
		First:   1,
	}
	// A log that no responding region knows starts at offset 1.
	if floor := m.floor(); floor > 0 || m.uncleanReason != "" {
		epoch.First = floor + geo.Offset(m.facts.Margin) + 1
	}
	table := append(m.table[:len(m.table):len(m.table)], epoch)
	m.decided = table
	decision := NewEpoch{
		Epoch: epoch, Table: table,
		Retire: m.retired(), Skip: geo.Range{First: m.own.Last + 1, Last: epoch.First - 1},
		Missing: table.Skipped().Without(geo.Range{First: m.own.Last + 1, Last: epoch.First - 1}),
		Lost:    m.count(), Nowhere: m.holes.nowhere, Why: m.why(),
	}
	decision.Used = m.used(decision)
	decision.description = m.describeNewEpoch(decision)
	return decision
}

// maxUsedRanges keeps the event of an epoch within the size limit of a record.
const maxUsedRanges = 1000

// used returns NewEpoch.Used. The origin's checkpoint, or its last heartbeat, shows how far the previous epoch went at least.
func (m *Machine) used(d NewEpoch) geo.Ranges {
	last := d.Epoch.PrevEnd + geo.Offset(d.Lost.AtLeast-min(d.Lost.AtLeast, d.Nowhere.Len()))
	if h := m.latestHeartbeat(); h != nil {
		last = max(last, h.heartbeat.Last, h.heartbeat.Queried)
	}
	tail := geo.Range{First: d.Epoch.PrevEnd + 1, Last: min(last, d.Epoch.First-1)}
	used := geo.Union(d.Nowhere, d.Missing).Add(tail)
	return used[:min(len(used), maxUsedRanges)]
}

// dropIncomplete marks holders as diverged if their epochs depend on entries that could not be fetched. Adopting their
// table without those entries would look like a trim, which every holder would follow. As diverged copies, they halt
// and keep their entries. It reports whether it marked any, in which case another holder may now be usable.
func (m *Machine) dropIncomplete() bool {
	dropped := false
	for _, h := range m.holders {
		if !h.agrees() || len(h.extent.Epochs) <= len(m.own.Epochs) {
			continue
		}
		if e := h.extent.Epochs.Latest(); m.position(m.own) < e.First-1 {
			dropped = true
			h.contradicts = fmt.Sprintf("its epoch %d begins after %d, and not all entries up to there could be fetched", e.Number, e.PrevEnd)
			if h.failure != "" {
				h.contradicts += " (" + h.failure + ")"
			}
		}
	}
	m.evaluate()
	return dropped
}

// number returns an epoch number above all known ones. If a region is unreachable or has diverged, another incarnation
// of the log may use the next number, so it returns one that is unique to this recovery.
func (m *Machine) number() uint64 {
	number, certain := m.table.Latest().Number, !m.mayRepeatRestore()
	for _, h := range m.holders {
		certain = certain && h.current && (!h.exists || h.agrees())
		if !h.known || !h.exists {
			continue
		}
		for _, e := range h.extent.Epochs {
			if e.Number < maxNumber {
				number = max(number, e.Number)
			}
		}
	}
	number = max(number+1, m.facts.MinEpoch)
	if certain {
		return number
	}
	return max(number, m.facts.Hint)
}

// mayRepeatRestore reports whether an earlier restore of the same data may have begun an epoch that no holder
// remembers. After the loss of all regions, the holders come from backups too.
func (m *Machine) mayRepeatRestore() bool {
	if m.facts.Backup {
		return m.latestHeartbeat() == nil
	}
	return !m.facts.RestoredFrom.IsZero() && m.findHolder((*holder).agrees) == nil
}

// retired returns the origin's entries that an epoch unknown to it has excluded.
func (m *Machine) retired() geo.Ranges {
	if len(m.own.Epochs) == len(m.table) {
		return nil
	}
	next := m.table[len(m.own.Epochs)]
	return geo.Ranges(nil).Add(geo.Range{First: max(next.PrevEnd+1, m.own.First), Last: min(m.own.Last, next.First-1)})
}

// count bounds the acknowledged entries that no responding region has.
func (m *Machine) count() Lost {
	isNew := m.facts.Fresh && m.uncleanReason == ""
	if isNew || m.isPrecaution() {
		return Lost{Known: true}
	}
	note, end := m.facts.Checkpoint, m.kept()
	if note.Removed {
		note = checkpoint.Bounds{Known: true, Seen: end, Ceiling: end}
	} else if m.isReverted() {
		return Lost{}
	}
	if !note.Known || note.Stale || end > note.Ceiling {
		return Lost{}
	}
	// A damaged file may have held the end of an earlier epoch. The gaps that the log had passed since then had no entries.
	for _, gap := range m.table.Skipped().Intersect(geo.Range{First: end + 1, Last: note.Ceiling}) {
		if gap.Last <= note.Seen {
			end += geo.Offset(gap.Len())
		}
	}
	lost := Lost{Known: true, AtMost: uint64(note.Ceiling - end)}
	if note.Flushed && note.Seen <= end {
		lost.AtMost = 0
	}
	if note.Seen > end {
		lost.AtLeast = uint64(note.Seen - end)
	}
	lost.AtLeast, lost.AtMost = lost.AtLeast+m.holes.nowhere.Len(), lost.AtMost+m.holes.nowhere.Len()
	return lost
}

// kept returns the end of the most complete consistent copy.
func (m *Machine) kept() geo.Offset {
	end := m.position(m.own)
	for _, h := range m.holders {
		if h.agrees() {
			end = max(end, m.position(h.extent))
		}
	}
	return end
}

func (m *Machine) why() string {
	switch {
	case m.uncleanReason != "":
		return m.uncleanReason
	case m.awaitsVerification():
		return mayBeReverted
	case len(m.awaited()) == 0:
		return "it has a new master"
	}
	return "it is new, and not every region has responded"
}
