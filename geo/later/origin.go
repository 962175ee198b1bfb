package later

import (
	"cmp"
	"slices"
	"time"

	"geomq/geo"
)

// origin is what is known of one region's messages. There may be millions, so that both lists hold no pointers.
type origin struct {
	last   geo.Offset // of its log that was read
	wrote  time.Time  // the last record there that ends something
	slots  []slot     // ascending
	gone   int        // how many of them
	timers []timer    // a heap: what is due first stands first. Some are outdated, and passed over

	first             geo.Offset // the first retained offset
	claimed, released geo.Offset // of the newest Claim and Release
	outcomes          outcomes
	index             map[Fingerprint]indexed
	unswept           int // additions to index since its last sweep
}

// slot is one message.
type slot struct {
	offset geo.Offset
	state  state
}

// state is when something is to be done about a message, in milliseconds since 1970, above how often its producer
// was asked, above these.
type state int64

const (
	half      state = 1 << iota // it waits for a commit
	committed                   // which has come
	dropped                     // it is to be left out
	given                       // its task is given out

	asked     state = 1 << 4 // one question
	mostAsked state = 15
	dueAt     state = 1 << 8

	gone state = -1 // something has become of it
)

func (s state) at() int64        { return int64(s / dueAt) }
func (s state) times() int       { return int(s / asked & mostAsked) }
func (s state) has(f state) bool { return s&f != 0 }

// until is the state with another moment.
func (s state) until(at int64) state { return s&(dueAt-1) | state(max(at, 0))*dueAt }

func (s slot) waiting(origin geo.Region) Waiting {
	return Waiting{
		Place: Place{origin, s.offset}, Due: time.UnixMilli(s.state.at()), Half: s.state.has(half) && !s.state.has(committed|dropped), Asked: s.state.times(),
	}
}

// timer is when a message is to be looked at.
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

// schedule has something done about a message at a moment, and not before.
func (o *origin) schedule(s *slot, at time.Time) {
	s.state = (s.state &^ given).until(at.UnixMilli())
	o.push(timer{s.state.at(), s.offset})
}

// say has a word count for a message that was read. The first of Commit and Drop does. One whose task is given out
// stays so: its record will come, or the task back.
func (o *origin) say(offset geo.Offset, w Word, at time.Time) {
	s := o.find(offset)
	if s == nil {
		return
	}
	decided := s.state.has(committed | dropped)
	switch {
	case w == Ask && s.state.has(half):
		if s.state.times() < AskTimes {
			s.state += asked
		}
		if !decided {
			o.schedule(s, at.Add(AskPause))
		} else if s.state.has(given) {
			o.schedule(s, time.UnixMilli(0))
		}
	case !decided && (w == Drop || w == Commit && s.state.has(half)):
		s.state |= map[Word]state{Drop: dropped, Commit: committed}[w]
		if !s.state.has(given) {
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

// shrink gives back the room of messages that wait no more, once that is most of it.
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
	// Where another region does the work, nobody passes over what is outdated.
	o.timers = slices.Clone(slices.DeleteFunc(o.timers, func(t timer) bool { return !o.counts(t) }))
	slices.SortFunc(o.timers, timer.compare)
}

// counts tells whether a timer is not outdated.
func (o *origin) counts(t timer) bool {
	s := o.find(t.offset)
	return s != nil && s.state.at() == t.at && !s.state.has(given)
}

// next gives out the first task that is due.
func (o *origin) next(now time.Time) (offset geo.Offset, word Word, due bool) {
	for len(o.timers) > 0 && o.timers[0].at <= now.UnixMilli() {
		t := o.pop()
		if !o.counts(t) {
			continue
		}
		s := o.find(t.offset)
		s.state |= given
		return t.offset, s.state.task(), true
	}
	return 0, "", false
}

// task is what is to be done about a message when its moment has come.
func (s state) task() Word {
	switch {
	case s.has(dropped):
		return Dropped
	case s.has(committed) || !s.has(half):
		return Sent
	case s.times() < AskTimes:
		return Ask
	}
	return Lapsed
}

func (o *origin) again(offset geo.Offset, at time.Time) {
	if s := o.find(offset); s != nil && s.state.has(given) {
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
