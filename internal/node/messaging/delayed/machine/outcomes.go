package machine

import (
	"maps"
	"slices"
	"sort"

	"geomq/geo"
	"geomq/geo/schedule"
)

// outcome is the set of final records about a message. After a partition there may be several.
type outcome uint8

const (
	wasSent outcome = 1 << iota
	wasLapsed
	wasDropped
	atOrigin // one of the records is in the same log as the message
)

var outcomeOf = map[schedule.Kind]outcome{schedule.Sent: wasSent, schedule.Lapsed: wasLapsed, schedule.Dropped: wasDropped, schedule.Cancelled: wasDropped}

func (o outcome) kind() schedule.Kind {
	switch {
	case o&wasSent != 0:
		return schedule.Sent
	case o&wasLapsed != 0:
		return schedule.Lapsed
	case o&wasDropped != 0:
		return schedule.Dropped
	}
	return ""
}

func (o outcome) foreign() bool { return o != 0 && o&atOrigin == 0 }

const pageSize = 1024

// outcomes holds one byte for each retained offset of a log, in pages by offset/pageSize.
type outcomes map[geo.Offset]*outcomePage

type outcomePage struct {
	all     [pageSize]outcome
	foreign int // the number of foreign outcomes in all
}

func (s outcomes) get(offset geo.Offset) outcome {
	if page := s[offset/pageSize]; page != nil {
		return page.all[offset%pageSize]
	}
	return 0
}

func (s outcomes) add(offset geo.Offset, more outcome) {
	page := s[offset/pageSize]
	if page == nil {
		page = new(outcomePage)
		s[offset/pageSize] = page
	}
	o := &page.all[offset%pageSize]
	if o.foreign() {
		page.foreign--
	}
	*o |= more
	if o.foreign() {
		page.foreign++
	}
}

// finish records an outcome. A drop also applies to the message's copies.
func (m *Machine) finish(p Position, result outcome) {
	o := m.origin(p.Origin)
	before := o.outcomes.get(p.Offset)
	o.outcomes.add(p.Offset, result)
	o.remove(p.Offset)
	delete(m.early, p)
	delete(m.yielding, p)
	if result&wasSent != 0 {
		delete(m.intents, p)
	}
	if (result&^before)&wasDropped != 0 {
		for _, c := range m.copies[p] {
			m.finish(c, wasDropped)
		}
	}
}

// Outcome returns Sent, Dropped or Lapsed, or "" if no outcome was read. Only Sent is final without a confirmation.
func (m *Machine) Outcome(p Position) schedule.Kind {
	if o := m.origins[p.Origin]; o != nil {
		return o.outcomes.get(p.Offset).kind()
	}
	return ""
}

// Foreign returns up to limit outcomes of an origin's messages that only other regions have recorded, by offset. The origin
// repeats them in its own log, so that they are retained for as long as the messages.
func (m *Machine) Foreign(region geo.Region, limit int) (tasks []Task) {
	o := m.origin(region)
	var pages []geo.Offset
	for n, page := range o.outcomes {
		if page.foreign > 0 {
			pages = append(pages, n)
		}
	}
	slices.Sort(pages)
	for _, n := range pages {
		for i, result := range o.outcomes[n].all {
			if offset := n*pageSize + geo.Offset(i); result.foreign() && offset >= o.first {
				if tasks = append(tasks, Task{Position{region, offset}, result.kind()}); len(tasks) == limit {
					return tasks
				}
			}
		}
	}
	return tasks
}

// Forget removes the pending messages at some offsets, as if they had never been read. One that is being sent stays until its outcome.
func (m *Machine) Forget(region geo.Region, offsets geo.Ranges) {
	o := m.origin(region)
	var idle []geo.Offset
	for _, r := range offsets {
		at := sort.Search(len(o.slots), func(i int) bool { return o.slots[i].offset >= r.First })
		for ; at < len(o.slots) && o.slots[at].offset <= r.Last; at++ {
			if s := &o.slots[at]; !s.state.has(dispatched) && !m.InFlight(Position{region, s.offset}) {
				idle = append(idle, s.offset)
			}
		}
	}
	for _, offset := range idle { // a removal may move the slots
		o.remove(offset)
	}
}

// Trim forgets the history of a region's log before its first retained offset.
func (m *Machine) Trim(region geo.Region, first geo.Offset) {
	o := m.origin(region)
	if first <= o.first {
		return
	}
	o.first = first
	trimmed := func(p Position, _ []Position) bool { return p.Origin == region && p.Offset < first }
	maps.DeleteFunc(o.outcomes, func(n geo.Offset, _ *outcomePage) bool { return n < first/pageSize })
	maps.DeleteFunc(m.intents, trimmed)
	maps.DeleteFunc(m.copies, trimmed)
	maps.DeleteFunc(m.stored, func(p Position, _ int64) bool { return trimmed(p, nil) })
}
