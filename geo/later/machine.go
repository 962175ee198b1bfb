package later

import (
	"iter"
	"time"

	"geomq/geo"
)

// AskTimes is how often a producer is asked before its message is given up.
const AskTimes = 15

// AskAfter is how long a producer has to commit before it is asked, and AskPause parts two questions; tests have them be
// less.
var AskAfter, AskPause = 6 * time.Second, 30 * time.Second

// Machine knows which messages wait. The zero Machine has read nothing.
type Machine struct {
	origins map[geo.Region]*origin
	// early is what was said of messages that are yet to be read, and swept how many of them there were when those
	// were taken out that are no messages.
	early map[Place]Word
	swept int
	// intents has the places of the open Intent records of each message, and copies the copies of each message.
	intents, copies map[Place][]Place
}

// Task is what is to be done about a message. Word is Sent, Dropped, Lapsed or Ask: the record that tells of it.
type Task struct {
	Place
	Word Word
}

// Take reads an entry of a region's log.
func (m *Machine) Take(region geo.Region, at geo.Offset, r Record) {
	o := m.origin(region)
	if at <= o.last {
		return // it comes again
	}
	o.last = at
	if r.Word == Hold {
		m.hold(o, Place{region, at}, r)
		return
	}
	if r.Word.Ends() {
		o.wrote = r.At
	}
	switch {
	case r.Word == Release:
		o.released = at
	case r.Word == Claim && len(r.Messages) == 0:
		o.claimed = max(o.claimed, at)
	}
	m.takeIntent(Place{region, at}, r)
	for p := range r.Places() {
		switch r.Word {
		case Commit, Drop, Ask:
			m.say(p, r.Word, r.At)
		case Claim:
			claimant := m.origin(p.Origin)
			claimant.claimed = max(claimant.claimed, p.Offset)
		case Sent, Dropped, Lapsed, Cancelled:
			result := outcomeOf[r.Word]
			if p.Origin == region {
				result |= atOrigin
			}
			m.finish(p, result)
		}
	}
}

// Read is up to which offset a region's log was read.
func (m *Machine) Read(region geo.Region) geo.Offset {
	if o := m.origins[region]; o != nil { // clients name regions that don't exist
		return o.last
	}
	return 0
}

// Wrote is when a region recorded last what has become of messages. What it published of them since is close behind
// that.
func (m *Machine) Wrote(region geo.Region) time.Time { return m.origin(region).wrote }

func (m *Machine) origin(region geo.Region) *origin {
	if m.origins == nil {
		m.origins, m.early = map[geo.Region]*origin{}, map[Place]Word{}
		m.intents, m.copies = map[Place][]Place{}, map[Place][]Place{}
	}
	if m.origins[region] == nil {
		m.origins[region] = &origin{outcomes: outcomes{}, index: map[Fingerprint]indexed{}}
	}
	return m.origins[region]
}

func (m *Machine) hold(o *origin, p Place, r Record) {
	word, said := m.early[p]
	delete(m.early, p)
	m.Identify(p, r.Fingerprint, r.At)
	if m.Outcome(p) != "" {
		return
	}
	o.add(p.Offset, r.Due, r.Half)
	if said {
		o.say(p.Offset, word, r.At)
	}
}

// say has a word count for a message, which may be yet to be read.
func (m *Machine) say(p Place, w Word, at time.Time) {
	o := m.origin(p.Origin)
	if p.Offset <= o.last {
		o.say(p.Offset, w, at)
		return
	}
	if _, said := m.early[p]; w != Ask && !said {
		m.early[p] = w
		m.sweep()
	}
}

// sweep forgets what was said of places at which there is no message.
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

// Due gives out what is to be done by now about messages of one origin, at most so much, the oldest first.
func (m *Machine) Due(now time.Time, region geo.Region, most int) (tasks []Task) {
	o := m.origin(region)
	for len(tasks) < most {
		offset, word, due := o.next(now)
		if !due {
			break
		}
		p := Place{region, offset}
		if m.InFlight(p) { // it may be in a log already, so it cannot be dropped
			word = Sent
		}
		tasks = append(tasks, Task{p, word})
	}
	return tasks
}

// Again takes back a task that could not be done, until a moment.
func (m *Machine) Again(p Place, at time.Time) { m.origin(p.Origin).again(p.Offset, at) }

// Retry puts a failed task back at its original position in the order.
func (m *Machine) Retry(p Place) {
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

// Next is when something is to be done about a message of an origin; false if there is none.
func (m *Machine) Next(region geo.Region) (time.Time, bool) {
	o := m.origin(region)
	for len(o.timers) > 0 {
		if t := o.timers[0]; o.counts(t) {
			return time.UnixMilli(t.at), true
		}
		o.pop()
	}
	return time.Time{}, false
}

// Waiting is one message that waits.
type Waiting struct {
	Place
	// Due is when it goes on; for a Half, when its producer is asked.
	Due time.Time
	// Half says that it waits for a commit. Its producer was asked so often.
	Half  bool
	Asked int
}

// Count is how many messages of an origin wait.
func (m *Machine) Count(region geo.Region) int {
	o := m.origin(region)
	return len(o.slots) - o.gone
}

// Find tells of one message; false if it doesn't wait.
func (m *Machine) Find(p Place) (Waiting, bool) {
	if o := m.origins[p.Origin]; o != nil {
		if s := o.find(p.Offset); s != nil {
			return s.waiting(p.Origin), true
		}
	}
	return Waiting{}, false
}

// All are the messages of an origin that wait, by their offsets.
func (m *Machine) All(region geo.Region) iter.Seq[Waiting] {
	return func(yield func(Waiting) bool) {
		for _, s := range m.origin(region).slots {
			if s.state != gone && !yield(s.waiting(region)) {
				return
			}
		}
	}
}
