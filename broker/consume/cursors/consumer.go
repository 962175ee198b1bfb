package cursors

import (
	"math/rand/v2"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors/machine"
	"geomq/broker/consume/demand"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

const (
	// unreadableInterval is how often a consumer retries a missing or corrupt entry.
	unreadableInterval = 150 * time.Millisecond
	// passDistance is the number of other topics' messages from which a cursor with waiting members passes them. Each move is
	// sent to the other regions, but a region that takes over may have to read everything after the position.
	passDistance = 4096
)

// consumer serves the requests for one cursor. It is guarded by the lock of its leader.
type consumer struct {
	part      *leader
	name      string
	ackPrefix string
	cursor    *machine.Cursor
	// client is the configuration of a consumer that a client has created, and nil for a group.
	client *server.ConsumerConfig
	// stored is set if the cursor is in the Storage. placeholder is set until a group's cursor has been created.
	stored, placeholder bool
	// written is set once this leader has written the whole cursor, to which later changes refer.
	written bool

	reader   reader
	pulls    pullQueue
	copies   copyFilter
	priority demand.Priority
	replay   replayClock
	// load distinguishes the versions of cursor from those of its predecessors.
	load uint64

	// settled is closed once the last operation on the cursor is stored. It is nil before the first.
	settled <-chan struct{}

	deliveredAt, ackedAt time.Time
	activeAt             time.Time  // when a client's consumer was last in use
	inUse                bool       // it was in use when it was last served
	blockedAt            geo.Offset // the unreadable offset at which it waits, or 0
	removals, revision   uint64     // of the source, when the leases were last checked

	timer  *time.Timer
	alarm  time.Time // when timer fires; zero if it does not run
	closed bool
	// pauseAdvised is set if the last advisory about a client's pause has reported its beginning.
	pauseAdvised bool
	// relayed is set if the last request has come from a relay.
	relayed bool
	// refused is set if the committer has not admitted the last message that was loaded.
	refused bool
	// These are set while the consumer is in leader.cycle or runnable, leader.hungry, committer.changed and committer.throttled.
	scheduled, hungry, unsaved, throttled bool
}

func (c *consumer) setCursor(cursor *machine.Cursor) {
	c.cursor = cursor
	c.client = clientConfigOf(cursor.Settings())
	c.load = rand.Uint64()
	c.activeAt = time.Now()
	c.replay = replayClock{through: c.part.source.end}
	c.pulls.consumer = c
	c.pulls.changed = true
	c.reader.source = c.part.source
	c.reader.wake = func() {
		if c.hungry {
			c.schedule()
		}
	}
	c.resetReader()
	c.schedule()
}

func (c *consumer) resetReader() {
	c.reader.reset(c.cursor.Settings().Topics, c.cursor.Settings().Latest)
}

// truncate moves a loaded cursor back to the end of the part's only copy, which has lost its newest entries and may reuse their offsets.
func (c *consumer) truncate() {
	end := c.part.source.end
	if c.client != nil && c.client.OptStartSeq > 0 { // it may be waiting for its start
		end = max(end, geo.Offset(c.client.OptStartSeq-1))
	}
	if !c.part.out.replicated {
		c.cursor.Truncate(end)
	}
}

func (c *consumer) ofGroup() bool { return c.client == nil }

func (c *consumer) isPush() bool { return c.client != nil && c.client.DeliverSubject != "" }

func (c *consumer) takesAcks() bool { return c.client == nil || c.client.AckPolicy != server.AckNone }

// awaitsCommits reports whether the consumer's outputs follow the writes of its cursor. Without acknowledgements there is no promise
// that a new leader could break.
func (c *consumer) awaitsCommits() bool { return c.stored && c.takesAcks() }

// send sends a message that depends on the cursor's state.
func (c *consumer) send(o output) {
	if c.awaitsCommits() {
		c.part.out.send(o)
		return
	}
	c.part.out.emit(&o)
}

// sendLeased is send for messages that were delivered at that time.
func (c *consumer) sendLeased(now time.Time, o output) {
	if c.awaitsCommits() {
		o.consumer = c
		c.part.out.deliver(now, o)
		return
	}
	c.part.out.emit(&o)
}

// delete removes the consumer, and notifies the requests that wait for it.
func (c *consumer) delete() {
	status := demand.ConsumerDeleted
	if c.placeholder {
		status = demand.NoResponders
	}
	for _, r := range c.pulls.requests {
		if r.fetch != nil {
			c.part.reply(&fetchReply{to: r.fetch, ID: r.fetch.ID, Missing: true})
		} else if r.Push == nil {
			c.send(output{inbox: r.Inbox, header: demand.Header(status)})
		}
	}
	if !c.placeholder {
		c.adviseAction(server.JSAdvisoryConsumerDeletedPre, server.DeleteEvent)
	}
	c.part.remove(c)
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

// schedule makes the leader call serve, at the latest in its next cycle.
func (c *consumer) schedule() {
	if !c.scheduled {
		c.scheduled = true
		c.part.runnable = append(c.part.runnable, c)
	}
}

// Resume implements membudget.Waiter. It does not need the leader's lock.
func (c *consumer) Resume() { c.part.intake.addTimer(c) }

func (c *consumer) setHungry(hungry bool) {
	switch {
	case hungry && !c.hungry:
		c.part.hungry++
	case !hungry && c.hungry:
		c.part.hungry--
	}
	c.hungry = hungry
}

// takePulls removes all requests, and returns the pull requests of clients.
func (c *consumer) takePulls() (inputs []input) {
	for _, inbox := range c.pulls.clients() {
		inputs = append(inputs, input{kind: pullInput, consumer: c.name, reply: inbox})
	}
	c.pulls.requests = nil
	c.pulls.changed = true
	return inputs
}

// serve delivers what it can, ends the requests that are due, and sets the timer.
func (c *consumer) serve(now time.Time) {
	if c.closed {
		return
	}
	clock := c.part.out.leaseClock(now).UnixNano()
	c.cursor.Expire(clock)
	if c.priority.Expired(now) {
		c.unpin("", demand.UnpinTimeout)
	}
	c.adviseRequestedPause(now)
	next := c.bindSubscriber(now)
	supply := c.deliver(now)
	next = demand.Earlier(next, c.pulls.serveDeadlines(supply, now))
	expires, unused := c.checkUse(now)
	if unused {
		c.delete()
		return
	}
	next = demand.Earlier(next, expires)
	next = demand.Earlier(next, c.priority.Deadline())
	next = demand.Earlier(next, c.retryAt(supply, now))
	if deadline := c.cursor.Deadline(); deadline != 0 {
		next = demand.Earlier(next, now.Add(max(time.Duration(deadline-clock), time.Millisecond)))
	}
	c.setHungry(len(c.pulls.requests) > 0 && (supply == drained || supply == belowThreshold))
	c.setTimer(next, now)
	c.record()
}

// retryAt returns when a supply may have changed without an event that schedules the consumer, or zero.
func (c *consumer) retryAt(supply supply, now time.Time) time.Time {
	switch {
	case c.blockedAt != 0:
		return now.Add(unreadableInterval)
	case c.replay.due.After(now):
		return c.replay.due
	case supply == withheld && c.cursor.Open() > 0: // retention or a deletion may end the leases
		return now.Add(tickInterval)
	case c.pauseRemaining(now) > 0:
		return now.Add(c.pauseRemaining(now))
	case supply == withheld && (c.placeholder || !c.ofGroup()): // the group's admission or the team's rights may change
		return now.Add(tickInterval)
	}
	return time.Time{}
}

// record passes the cursor's changes to the committer.
func (c *consumer) record() {
	for _, offset := range c.cursor.TakeExhausted() {
		c.adviseExhausted(offset)
	}
	if !c.stored {
		return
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
	if demand.Earlier(c.alarm, next) == c.alarm {
		return
	}
	c.alarm = next
	if c.timer == nil {
		c.timer = time.AfterFunc(next.Sub(now), func() { c.part.intake.addTimer(c) })
		return
	}
	c.timer.Reset(next.Sub(now))
}

// dropRemoved ends the leases of the messages that retention or an operator has removed.
func (c *consumer) dropRemoved() {
	s := c.part.source
	if c.removals == s.removals {
		return
	}
	deletions := c.revision != s.revision
	c.removals = s.removals
	c.revision = s.revision
	end := s.first
	var stored geo.Ranges
	if deletions {
		end = c.cursor.Last() + 1
	}
	leased := c.cursor.Below(end)
	if len(leased) > positionBudget {
		stored = s.stored()
	}
	for _, offset := range leased {
		if stored.Contains(offset) {
			continue
		}
		if _, removedThrough := s.load(offset, part.Escaped); removedThrough > 0 {
			lease := c.cursor.Leases()[offset]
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
	if c.paused(now) || c.cursor.Last()+passDistance > end || c.pulls.present(now) == 0 {
		return
	}
	if _, found := c.reader.next(c.cursor.Last()); !found {
		c.passUnread(end)
		c.record()
	}
}
