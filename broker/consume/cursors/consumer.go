package cursors

import (
	"math/rand/v2"
	"strconv"
	"time"

	"geomq/broker/consume/cursors/machine"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo"
)

const (
	// turnBudget is the number of entries that a consumer may load before the others have their turn.
	turnBudget = 1024
	// unreadableInterval is how often a consumer retries a missing or corrupt entry.
	unreadableInterval = 150 * time.Millisecond
	// passDistance is the number of other topics' messages from which a cursor with waiting members passes them. Each move is
	// sent to the other regions, but a region that takes over may have to read everything after the position.
	passDistance = 4096
)

// supply is the reason why a consumer has stopped delivering.
type supply int

const (
	available   supply = iota // it may have more messages, now or shortly
	drained                   // it has none
	withheld                  // it is paused, or has reached MaxAckPending or its limit
	unconfirmed               // other regions have yet to confirm its next message
	unreadable                // its next entry is missing or corrupt
)

// consumer serves the members of one cursor. It is guarded by the lock of its part.
type consumer struct {
	part   *part
	name   string
	cursor *machine.Cursor // nil only while a JetStream consumer is being imported
	reader reader
	pulls  pullQueue
	copies copyFilter
	// load distinguishes the versions of cursor from those of its predecessors.
	load uint64

	// suspended is set while a JetStream consumer may have the same name (see import.go). deferred has the inputs of that time.
	suspended bool
	deferred  []input

	// settled is closed once the last operation on the cursor is stored. It is nil before the first.
	settled <-chan struct{}

	deliveredAt, ackedAt time.Time
	blockedAt            geo.Offset // the unreadable offset at which it waits, or 0
	removals             uint64     // of the source, when the leases were last checked
	deleted              int        // likewise

	timer  *time.Timer
	alarm  time.Time // when timer fires; zero if it does not run
	closed bool
	// refused is set if the committer has not admitted the last message that was loaded.
	refused bool
	// These are set while the consumer is in part.runnable, part.hungry, committer.changed and committer.throttled.
	scheduled, hungry, unsaved, throttled bool
}

func (c *consumer) setCursor(cursor *machine.Cursor) {
	c.cursor = cursor
	c.load = rand.Uint64()
	c.pulls.out = c.part.out
	c.pulls.changed = true
	c.reader.source = c.part.source
	c.reader.wake = func() {
		if c.hungry {
			c.schedule()
		}
	}
	c.reader.reset(cursor.Settings().Topics)
	c.schedule()
}

func (c *consumer) close() {
	c.closed = true
	c.setHungry(false)
	delete(c.part.gate.waiting, c)
	c.part.source.unregister(&c.reader)
	if c.timer != nil {
		c.timer.Stop()
	}
}

// schedule makes the part call serve in its next turn.
func (c *consumer) schedule() {
	if !c.scheduled {
		c.scheduled = true
		c.part.runnable = append(c.part.runnable, c)
	}
}

func (c *consumer) setHungry(hungry bool) {
	switch {
	case hungry && !c.hungry:
		c.part.hungry++
	case !hungry && c.hungry:
		c.part.hungry--
	}
	c.hungry = hungry
}

// takeRequests removes and returns the waiting and the deferred requests.
func (c *consumer) takeRequests() []input {
	inputs := c.deferred
	for _, r := range c.pulls.requests {
		inputs = append(inputs, input{consumer: c.name, reply: r.inbox})
	}
	c.deferred = nil
	c.pulls.requests = nil
	c.pulls.changed = true
	return inputs
}

// serve delivers what it can, ends the requests that are due, and sets the timer.
func (c *consumer) serve(now time.Time) {
	if c.closed || c.suspended {
		return
	}
	clock := c.part.out.leaseClock(now).UnixNano()
	c.cursor.Expire(clock)
	supply := c.deliver(now)
	next := c.pulls.serveDeadlines(c.cursor, supply, now)
	if deadline := c.cursor.Deadline(); deadline != 0 {
		next = earlier(next, now.Add(max(time.Duration(deadline-clock), time.Millisecond)))
	}
	if c.blockedAt != 0 {
		next = earlier(next, now.Add(unreadableInterval))
	} else if supply == withheld && c.cursor.Open() > 0 { // retention or a deletion may end the leases
		next = earlier(next, now.Add(tickInterval))
	}
	c.setHungry(supply == drained && len(c.pulls.requests) > 0)
	c.setTimer(next, now)
	c.record()
}

// record passes the cursor's changes to the committer.
func (c *consumer) record() {
	if c.cursor == nil {
		return
	}
	for _, offset := range c.cursor.TakeExhausted() {
		c.adviseExhausted(offset)
	}
	if c.pulls.changed && c.part.service.clustered() {
		c.cursor.SetWaiters(c.pulls.clients())
	}
	c.pulls.changed = false
	if c.cursor.Changed() {
		c.part.out.noteChange(c)
	}
}

func (c *consumer) setTimer(next, now time.Time) {
	if earlier(c.alarm, next) == c.alarm {
		return
	}
	c.alarm = next
	if c.timer == nil {
		c.timer = time.AfterFunc(next.Sub(now), func() { c.part.intake.addTimer(c) })
		return
	}
	c.timer.Reset(next.Sub(now))
}

// deliver sends messages to the waiting requests.
func (c *consumer) deliver(now time.Time) supply {
	c.dropRemoved()
	foundCopy := c.copies.beginTurn(&c.pulls)
	for budget := turnBudget; len(c.pulls.requests) > 0 || c.blockedAt != 0 || foundCopy; {
		if c.refused && !c.part.out.admits(c, now) { // before a message is loaded in vain
			break
		}
		c.refused = false
		m, supply := c.peek(&budget, now)
		if m == nil {
			return supply
		}
		if time.Since(now) > time.Millisecond { // the disk is slow, and requests may have ended meanwhile
			now = time.Now()
		}
		r := c.pulls.first(now)
		if r == nil {
			break
		}
		size := len(m.Body)
		if r.bytes > 0 && size > r.bytes { // such as a relay's probe, which needs neither a write nor memory
			c.pulls.finish(r, r.withRemainder(statusTooLarge))
			continue
		}
		if !c.part.out.admits(c, now) {
			c.refused = true
			break
		}
		r = c.reserve(size, now)
		if r == nil {
			break
		}
		c.offer(r, m, now)
		r.to.Release(size)
	}
	return available
}

// reserve returns the first request whose client has memory for a message. If there is none, the consumer is resumed later.
func (c *consumer) reserve(size int, now time.Time) *pull {
	for _, r := range c.pulls.requests {
		if hasPassed(r.deadline(available), now) || !c.pulls.hasSubscriber(r, now) {
			continue
		}
		if r.to.Receiver == nil {
			r.to = c.part.service.cfg.Memory.Destination(r.inbox)
		}
		if r.to.Reserve(size, c) {
			return r
		}
	}
	return nil
}

// Resume implements membudget.Waiter. It does not need the part's lock.
func (c *consumer) Resume() { c.part.intake.addTimer(c) }

// peek returns the next message, or the reason why there is none. It passes the offsets before it.
func (c *consumer) peek(budget *int, now time.Time) (*private.Message, supply) {
	c.blockedAt = 0
	for *budget > 0 {
		*budget--
		offset, due := c.cursor.NextDue()
		if !due {
			if !c.cursor.Admits(c.cursor.Last() + 1) {
				return nil, withheld
			}
			var found bool
			if offset, found = c.reader.next(c.cursor.Last()); !found {
				return nil, drained
			}
			c.passUnread(offset - 1)
			if !c.cursor.Admits(offset) {
				return nil, withheld
			}
			if !c.part.gate.admits(c, offset) {
				return nil, unconfirmed
			}
		}
		m, removedThrough := c.part.source.load(offset)
		delivered := due && c.cursor.Leases()[offset].Deliveries > 0 // perhaps under an earlier filter
		switch {
		case m == nil && removedThrough == 0:
			c.blockedAt = offset
			return nil, unreadable
		case m != nil && (c.reader.selects(m.Subject) || delivered):
			switch c.copies.examine(c, m, now) {
			case deliverMessage:
				return m, available
			case undecided:
				return nil, available
			}
			c.skipCopy(offset)
		case due:
			c.cursor.Drop(offset)
		case m == nil:
			c.cursor.Skip(removedThrough)
			c.reader.counted = false
		default:
			c.cursor.Pass(offset)
		}
	}
	c.schedule()
	return nil, available
}

// skipCopy completes the next message without a delivery.
func (c *consumer) skipCopy(offset geo.Offset) {
	if offset <= c.cursor.Last() {
		c.cursor.Drop(offset)
		return
	}
	backlog := c.reader.pending(c.cursor.Last())
	c.cursor.Skip(offset)
	c.reader.backlog = max(backlog, 1) - 1
}

// passUnread passes offsets at which the reader has found no message.
func (c *consumer) passUnread(through geo.Offset) {
	if through > c.cursor.Last() {
		c.cursor.Skip(min(through, max(c.reader.unseen, c.part.source.unseen)))
		c.cursor.Pass(through)
	}
}

// offer delivers a message to a request, or ends the request if the message is too large for it.
func (c *consumer) offer(r *pull, m *private.Message, now time.Time) {
	offset := geo.Offset(m.Sequence)
	deliveries := uint64(1)
	backlog := c.reader.pending(c.cursor.Last())
	if offset > c.cursor.Last() {
		backlog = max(backlog, 1) - 1
	} else {
		deliveries += c.cursor.Leases()[offset].Deliveries
	}
	ready := min(backlog, c.part.gate.after(offset)) // a relay pulls that many at once
	reply := make([]byte, 0, 256)
	reply = append(reply, c.part.intake.ackPrefix...)
	reply = append(reply, c.name...)
	for _, n := range [...]uint64{deliveries, m.Sequence, c.cursor.Sequence() + 1, uint64(m.Time), ready} {
		reply = strconv.AppendUint(append(reply, '.'), n, 10)
	}
	size := len(m.Subject) + len(reply) + len(m.Header) + len(m.Body)
	if r.bytes > 0 && size > r.bytes {
		c.pulls.finish(r, r.withRemainder(statusTooLarge))
		return
	}
	c.cursor.Deliver(offset, now.UnixNano())
	c.reader.backlog = backlog
	c.deliveredAt = now
	r.to.Sending(len(m.Body))
	c.part.out.deliver(now, output{
		inbox: r.inbox, subject: m.Subject, reply: string(reply), header: m.Header, body: m.Body,
		consumer: c, offset: offset, deliveries: deliveries,
	})
	c.pulls.charge(r, size, now)
}

// dropRemoved ends the leases of the messages that retention or an operator has removed.
func (c *consumer) dropRemoved() {
	s := c.part.source
	if c.removals == s.removals {
		return
	}
	deletions := c.deleted != s.deleted
	c.removals = s.removals
	c.deleted = s.deleted
	var stored geo.Ranges
	if deletions && len(c.cursor.Leases()) > positionBudget {
		stored = s.stored()
	}
	for offset, lease := range c.cursor.Leases() {
		if (offset >= s.first && !deletions) || stored.Contains(offset) {
			continue
		}
		if _, removedThrough := s.load(offset); removedThrough > 0 {
			c.cursor.Drop(offset)
			c.adviseTerminated(jsapi.Delivery{Stream: uint64(offset), Consumer: lease.Sequence, Count: lease.Deliveries}, reasonRemoved)
			c.schedule()
		}
	}
}

// passOtherTopics moves a running cursor that has no messages to the end of the log, if a member is waiting. Without members it
// stays, as in JetStream, because the application may return with a wider filter.
func (c *consumer) passOtherTopics(now time.Time) {
	end := c.part.source.end
	if c.suspended || c.cursor.Settings().Paused || c.cursor.Last()+passDistance > end {
		return
	}
	if c.pulls.present(now) == 0 {
		return
	}
	if _, found := c.reader.next(c.cursor.Last()); !found {
		c.passUnread(end)
		c.record()
	}
}
