package machine

import (
	"iter"
	"time"

	"geomq/geo"
	"geomq/geo/schedule"
)

// MaxChecks is how often a producer is queried about a transaction before its message lapses.
const MaxChecks = 15

// FirstCheckDelay is how long a producer has to commit before the first query, and CheckInterval is the interval between queries.
// Tests shorten them.
var FirstCheckDelay, CheckInterval = 6 * time.Second, 30 * time.Second

// Machine tracks pending messages. The zero value is ready to use.
type Machine struct {
	// CopyWindow returns the maximum time between a message and its retry in another region. Nil means dedupe.CopyWindow.
	CopyWindow func() time.Duration

	origins map[geo.Region]*origin
	// early holds decisions about messages that have not been read yet. swept is its size after the last sweep.
	early map[Position]schedule.Kind
	swept int
	// intents holds the positions of each message's open Intent records, and copies the copies of each message.
	intents, copies map[Position][]Position
	// stored holds when each message that has copies was stored, in Unix milliseconds.
	stored map[Position]int64
	// yielding holds since when a pending message has waited for its copies.
	yielding map[Position]time.Time
}

// Task is a due action for a message. Kind is the record to append afterwards: Sent, Dropped, Lapsed or Check.
type Task struct {
	Position
	Kind schedule.Kind
}

// Take applies an entry of a region's log.
func (m *Machine) Take(region geo.Region, at geo.Offset, r Record) {
	o := m.origin(region)
	if at <= o.last {
		return // a duplicate
	}
	o.last = at
	if r.Kind == schedule.Hold {
		m.hold(o, Position{region, at}, r)
		return
	}
	if r.Kind.IsOutcome() {
		o.wrote = r.At
	}
	switch {
	case r.Kind == schedule.Release:
		o.released = at
	case r.Kind == schedule.Claim && len(r.Messages) == 0:
		o.claimed = max(o.claimed, at)
	}
	m.takeIntent(Position{region, at}, r)
	m.takeRecall(o, r.Send)
	for p := range r.Positions() {
		switch r.Kind {
		case schedule.Commit, schedule.Drop, schedule.Check:
			m.apply(p, r.Kind, r.At)
		case schedule.Claim:
			candidate := m.origin(p.Origin)
			candidate.claimed = max(candidate.claimed, p.Offset)
		case schedule.Sent, schedule.Dropped, schedule.Lapsed, schedule.Cancelled:
			result := outcomeOf[r.Kind]
			if p.Origin == region {
				result |= atOrigin
			}
			m.finish(p, result)
			if len(r.Receipt) > 0 {
				m.origin(p.Origin).receipts.put(p.Offset, r.Receipt)
			}
		}
	}
}

// Read returns the last applied offset of a region's log.
func (m *Machine) Read(region geo.Region) geo.Offset {
	if o := m.origins[region]; o != nil { // clients may name regions that do not exist
		return o.last
	}
	return 0
}

// Wrote returns when a region last recorded an outcome. Any message that it published without a record was published
// shortly after that.
func (m *Machine) Wrote(region geo.Region) time.Time { return m.origin(region).wrote }

func (m *Machine) origin(region geo.Region) *origin {
	if m.origins == nil {
		m.origins, m.early = map[geo.Region]*origin{}, map[Position]schedule.Kind{}
		m.intents, m.copies = map[Position][]Position{}, map[Position][]Position{}
		m.stored, m.yielding = map[Position]int64{}, map[Position]time.Time{}
	}
	if m.origins[region] == nil {
		m.origins[region] = &origin{outcomes: outcomes{}, index: map[Fingerprint]indexed{}, sends: sendIndex{pending: map[Fingerprint][]indexedSend{}}}
	}
	return m.origins[region]
}

func (m *Machine) hold(o *origin, p Position, r Record) {
	kind, decided := m.early[p]
	delete(m.early, p)
	m.Identify(p, r.Fingerprint, r.At)
	if m.Outcome(p) != "" {
		return
	}
	o.add(p.Offset, r.Due, r.Half)
	m.takeSend(p, r.Send)
	if decided {
		m.apply(p, kind, r.At)
	}
}

// apply applies a Commit, Drop or Check to a message that may not have been read yet.
func (m *Machine) apply(p Position, w schedule.Kind, at time.Time) {
	o := m.origin(p.Origin)
	if p.Offset <= o.last {
		o.apply(p.Offset, w, at)
		m.shareCommit(p, at)
		return
	}
	if _, decided := m.early[p]; w != schedule.Check && !decided {
		m.early[p] = w
		m.sweep()
	}
}

// sweep removes decisions about positions that turned out not to hold a message.
func (m *Machine) sweep() {
	if len(m.early) < 2*m.swept+1000 {
		return
	}
	for p := range m.early {
		if p.Offset <= m.origin(p.Origin).last {
			delete(m.early, p)
		}
	}
	m.swept = len(m.early)
}

// Due returns a limited number of due tasks for one origin, oldest first.
func (m *Machine) Due(now time.Time, region geo.Region, limit int) (tasks []Task) {
	o := m.origin(region)
	for len(tasks) < limit {
		offset, kind, due := o.next(now)
		if !due {
			break
		}
		p := Position{region, offset}
		if m.InFlight(p) { // it may be in a log already, so it cannot be dropped
			kind = schedule.Sent
		}
		tasks = append(tasks, Task{p, kind})
	}
	return tasks
}

// Again reschedules a task that could not be executed.
func (m *Machine) Again(p Position, at time.Time) { m.origin(p.Origin).again(p.Offset, at) }

// Retry puts a failed task back at its original position in the order.
func (m *Machine) Retry(p Position) {
	if s := m.origin(p.Origin).find(p.Offset); s != nil {
		at := s.state.at()
		if s.state.has(dropped) {
			at = 0
		}
		m.Again(p, time.UnixMilli(at))
	}
}

// FirstNeeded returns the lowest offset that a region's log must retain: a pending message, an open claim, or an unread entry.
func (m *Machine) FirstNeeded(region geo.Region) geo.Offset {
	first := m.Read(region) + 1
	if claim := m.Claim(region); claim > 0 {
		first = min(first, claim)
	}
	for oldest := range m.All(region) {
		return min(first, oldest.Offset)
	}
	return first
}

// Next returns when an origin's next task is due. It reports false if there is none.
func (m *Machine) Next(region geo.Region) (time.Time, bool) {
	o := m.origin(region)
	for len(o.timers) > 0 {
		if t := o.timers[0]; o.valid(t) {
			return time.UnixMilli(t.at), true
		}
		o.pop()
	}
	return time.Time{}, false
}

// Waiting describes a pending message.
type Waiting struct {
	Position
	// Due is the delivery time or, if Half is set, the time of the next query to the producer.
	Due time.Time
	// Half is set if the message awaits a commit. Asked counts the queries to its producer.
	Half  bool
	Asked int
}

// Count returns the number of an origin's pending messages.
func (m *Machine) Count(region geo.Region) int {
	o := m.origin(region)
	return len(o.slots) - o.gone
}

// Find returns a pending message. It reports false if the message is not pending.
func (m *Machine) Find(p Position) (Waiting, bool) {
	if o := m.origins[p.Origin]; o != nil {
		if s := o.find(p.Offset); s != nil {
			return s.waiting(p.Origin), true
		}
	}
	return Waiting{}, false
}

// All iterates over an origin's pending messages in offset order.
func (m *Machine) All(region geo.Region) iter.Seq[Waiting] {
	return func(yield func(Waiting) bool) {
		for _, s := range m.origin(region).slots {
			if s.state != gone && !yield(s.waiting(region)) {
				return
			}
		}
	}
}
