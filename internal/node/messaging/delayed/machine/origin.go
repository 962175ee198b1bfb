package machine

import (
	"cmp"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/schedule"
)

// origin tracks one region's messages. There may be millions, so slots and timers contain no pointers.
type origin struct {
	last   geo.Offset // last applied offset
	wrote  time.Time  // time of the last outcome record
	slots  []slot     // ascending
	gone   int        // number of finished slots
	timers []timer    // min-heap by due time; stale timers are skipped

	first             geo.Offset // the first retained offset
	claimed, released geo.Offset // offsets of the newest Claim and Release
	outcomes          outcomes
	index             map[Fingerprint]indexed
	unswept           int // additions to index since its last sweep
	receipts          cache[geo.Offset, Receipt]
	sends             sendIndex
}

// slot is one pending message.
type slot struct {
	offset geo.Offset
	state  state
}

// state packs, from high to low bits, the due time in Unix milliseconds, the number of queries to the producer, and
// flags.
type state int64

const (
	half       state = 1 << iota // needs a commit
	committed                    // was committed
	dropped                      // must be dropped
	dispatched                   // its task was returned by Due

	asked      state = 1 << 4 // unit of the query count
	checksMask state = 15
	dueAt      state = 1 << 8

	gone state = -1 // finished
)

func (s state) at() int64        { return int64(s / dueAt) }
func (s state) times() int       { return int(s / asked & checksMask) }
func (s state) has(f state) bool { return s&f != 0 }

// withDue returns s with another due time.
func (s state) withDue(at int64) state { return s&(dueAt-1) | state(max(at, 0))*dueAt }

func (s slot) waiting(origin geo.Region) Waiting {
	return Waiting{
		Position: Position{origin, s.offset}, Due: time.UnixMilli(s.state.at()), Half: s.state.has(half) && !s.state.has(committed|dropped), Asked: s.state.times(),
	}
}

// timer is the due time of a message.
type timer struct {
	at     int64
	offset geo.Offset
}

func (t timer) compare(u timer) int {
	return cmp.Or(cmp.Compare(t.at, u.at), cmp.Compare(t.offset, u.offset))
}

func (t timer) before(u timer) bool { return t.compare(u) < 0 }

func (o *origin) find(offset geo.Offset) *slot {
	at, found := slices.BinarySearchFunc(o.slots, offset, func(s slot, o geo.Offset) int { return cmp.Compare(s.offset, o) })
	if !found || o.slots[at].state == gone {
		return nil
	}
	return &o.slots[at]
}

func (o *origin) add(offset geo.Offset, due time.Time, waits bool) {
	s := slot{offset: offset}
	if waits {
		s.state = half
	}
	o.slots = append(o.slots, s)
	o.schedule(&o.slots[len(o.slots)-1], due)
}

// schedule sets the due time of a message's next task.
func (o *origin) schedule(s *slot, at time.Time) {
	s.state = (s.state &^ dispatched).withDue(at.UnixMilli())
	o.push(timer{s.state.at(), s.offset})
}

// apply applies a Commit, Drop or Check to a message that was read. The first of Commit and Drop wins. A message with a
// dispatched task stays dispatched until its record arrives or the task is returned.
func (o *origin) apply(offset geo.Offset, kind schedule.Kind, at time.Time) {
	s := o.find(offset)
	if s == nil {
		return
	}
	decided := s.state.has(committed | dropped)
	decides := kind == schedule.Drop || (kind == schedule.Commit && s.state.has(half))
	switch {
	case kind == schedule.Check && s.state.has(half):
		if s.state.times() < MaxChecks {
			s.state += asked
		}
		if !decided {
			o.schedule(s, at.Add(CheckInterval))
		} else if s.state.has(dispatched) {
			o.schedule(s, time.UnixMilli(0))
		}
	case decides && !decided:
		s.state |= map[schedule.Kind]state{schedule.Drop: dropped, schedule.Commit: committed}[kind]
		if !s.state.has(dispatched) {
			o.schedule(s, time.UnixMilli(0))
		}
	}
}

func (o *origin) remove(offset geo.Offset) {
	if s := o.find(offset); s != nil {
		s.state = gone
		o.gone++
		o.shrink()
	}
}

// shrink frees the slots of finished messages once they are the majority.
func (o *origin) shrink() {
	if o.gone < 1000 || o.gone < len(o.slots)/2 {
		return
	}
	left := make([]slot, 0, len(o.slots)-o.gone)
	for _, s := range o.slots {
		if s.state != gone {
			left = append(left, s)
		}
	}
	o.slots, o.gone = left, 0
	// If another region executes the tasks, nothing else removes stale timers.
	o.timers = slices.Clone(slices.DeleteFunc(o.timers, func(t timer) bool { return !o.valid(t) }))
	slices.SortFunc(o.timers, timer.compare)
}

// valid reports whether a timer is current.
func (o *origin) valid(t timer) bool {
	s := o.find(t.offset)
	return s != nil && s.state.at() == t.at && !s.state.has(dispatched)
}

// next dispatches the first due task.
func (o *origin) next(now time.Time) (offset geo.Offset, kind schedule.Kind, due bool) {
	for len(o.timers) > 0 && o.timers[0].at <= now.UnixMilli() {
		t := o.pop()
		if !o.valid(t) {
			continue
		}
		s := o.find(t.offset)
		s.state |= dispatched
		return t.offset, s.state.task(), true
	}
	return 0, "", false
}

// task returns the action for a message that is due.
func (s state) task() schedule.Kind {
	switch {
	case s.has(dropped):
		return schedule.Dropped
	case s.has(committed) || !s.has(half):
		return schedule.Sent
	case s.times() < MaxChecks:
		return schedule.Check
	}
	return schedule.Lapsed
}

func (o *origin) again(offset geo.Offset, at time.Time) {
	if s := o.find(offset); s != nil && s.state.has(dispatched) {
		o.schedule(s, at)
	}
}

func (o *origin) push(t timer) {
	o.timers = append(o.timers, t)
	at := len(o.timers) - 1
	for at > 0 && t.before(o.timers[(at-1)/2]) {
		o.timers[at] = o.timers[(at-1)/2]
		at = (at - 1) / 2
	}
	o.timers[at] = t
}

func (o *origin) pop() timer {
	first, end := o.timers[0], len(o.timers)-1
	last := o.timers[end]
	o.timers = o.timers[:end]
	at := 0
	for child := 1; child < end; child = 2*at + 1 {
		if child+1 < end && o.timers[child+1].before(o.timers[child]) {
			child++
		}
		if last.before(o.timers[child]) {
			break
		}
		o.timers[at] = o.timers[child]
		at = child
	}
	if end > 0 {
		o.timers[at] = last
	}
	if cap(o.timers) > 1000 && end < cap(o.timers)/4 {
		o.timers = slices.Clone(o.timers)
	}
	return first
}
