// Package machine is the state machine of a cursor: the position of one consumer in one part of a log.
//
// A [Cursor] leases offsets to members, takes their acknowledgements, and times redeliveries. It performs no I/O and reads
// no clock, and is not safe for concurrent use. Times are Unix nanoseconds.
//
// Every offset through [Cursor.Last] is either complete or has a [Lease]. [Cursor.AppendChanges] encodes what has changed
// since its last call, and [Apply] replays that.
package machine

import (
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/group"
)

// Settings is the part of a cursor's state that members do not change.
type Settings struct {
	Created time.Time  `json:"created"`
	Topics  geo.Topics `json:"topics,omitempty"`
	// AckWait is the duration of a lease. Backoff replaces it with one for each delivery, and repeats its last value.
	AckWait time.Duration   `json:"ack_wait"`
	Backoff []time.Duration `json:"backoff,omitempty"`
	// MaxDeliver and MaxAckPending are unlimited unless they are positive.
	MaxDeliver    int `json:"max_deliver,omitempty"`
	MaxAckPending int `json:"max_ack_pending,omitempty"`
	MaxWaiting    int `json:"max_waiting,omitempty"`
	// Life and Turn identify the incarnation and the assignment for which the cursor was positioned.
	Life   uint64 `json:"life,omitempty"`
	Turn   uint64 `json:"turn,omitempty"`
	Paused bool   `json:"paused,omitempty"`
	// Limit is the last offset that may be delivered for the first time, or 0.
	Limit geo.Offset `json:"limit,omitempty"`
	// Latest is the offset up to which only the last message of each subject is delivered, or 0.
	Latest geo.Offset `json:"latest,omitempty"`
	// ReplayOriginal delivers a backlog at the pace at which it was stored.
	ReplayOriginal bool `json:"replay_original,omitempty"`
	// SamplePercent is the share of acknowledgements that are reported as metrics.
	SamplePercent int `json:"sample_percent,omitempty"`
	// Client is the whole configuration of a consumer that a client has created, in JetStream's format. It is empty for a group.
	Client string `json:"client,omitempty"`
}

// State is the state of a lease. The values are stored.
type State uint8

const (
	complete State = iota
	// InFlight means that a member has the message, or has asked for a later redelivery.
	InFlight
	// Due means that the message awaits its next delivery.
	Due
	// Exhausted means that the message has no deliveries left, and awaits its dead letter.
	Exhausted
)

// Lease is the state of a message that is not acknowledged.
type Lease struct {
	State      State
	Deliveries uint64
	// Sequence is the cursor's sequence at the first delivery.
	Sequence uint64
	// Since is when the ack wait began.
	Since int64
}

// isHole reports whether Restore has added the lease for a message that this cursor has never delivered.
func (l Lease) isHole() bool { return l.State == Due && l.Deliveries == 0 && l.Since == 0 }

func (l Lease) isOpen() bool { return l.State == InFlight || l.State == Due }

func (l Lease) isRedelivered() bool {
	return l.State == Exhausted || (l.isOpen() && l.Deliveries > 1)
}

// Cursor is the state of one consumer on one part.
type Cursor struct {
	settings Settings
	last     geo.Offset
	sequence uint64
	leases   map[geo.Offset]Lease
	waiters  []string
	tracked  group.Position // see processed.go; modified in place

	// These are derived from leases; see index.go.
	offsets     []geo.Offset // ascending; any but the first may be complete
	openFrom    geo.Offset   // no lower offset is open
	due         dueQueue     // without holes
	holes       []geo.Offset // ascending; any but the first may have ceased to be a hole
	holeCount   int
	exhausted   int
	redelivered int
	timers      timerHeap // has each lease in flight
	deadline    int64     // no lease expires earlier; 0 only if none is in flight
	peak        int       // the most entries that the map leases has had

	newlyExhausted []geo.Offset
	version        uint64
	changed        changes
	changedLeases  []geo.Offset
}

// New returns a cursor at the beginning of its log.
func New(settings Settings) *Cursor {
	return &Cursor{settings: settings, changed: everything}
}

// Settings returns the cursor's settings, which must not be modified.
func (c *Cursor) Settings() *Settings { return &c.settings }

// Last returns the highest offset that the cursor has passed.
func (c *Cursor) Last() geo.Offset { return c.last }

// Sequence returns the number of deliveries, including repeated ones.
func (c *Cursor) Sequence() uint64 { return c.sequence }

// Version returns a number that grows with each change, except those of SetWaiters.
func (c *Cursor) Version() uint64 { return c.version }

// Leases returns the messages that are not acknowledged. The map must not be modified.
func (c *Cursor) Leases() map[geo.Offset]Lease { return c.leases }

// Open returns the number of leases that count against MaxAckPending.
func (c *Cursor) Open() int { return len(c.leases) - c.exhausted }

// InFlight returns the number of leases in the state InFlight.
func (c *Cursor) InFlight() int { return c.Open() - c.due.len - c.holeCount }

// Deadline returns when Expire must be called next, or 0.
func (c *Cursor) Deadline() int64 { return c.deadline }

// Waiters returns the argument of SetWaiters.
func (c *Cursor) Waiters() []string { return c.waiters }

// SetWaiters records the inboxes that the next leader must notify.
func (c *Cursor) SetWaiters(inboxes []string) {
	if !slices.Equal(inboxes, c.waiters) {
		c.waiters = inboxes
		c.changed |= waitersChanged
	}
}

// Configure replaces the settings. They also apply to the existing leases.
func (c *Cursor) Configure(settings Settings) {
	if !slices.Equal(settings.Topics, c.settings.Topics) { // the earlier filter has passed messages that the new one matches
		c.setTracked(c.tracked.Without(c.done()))
	}
	sameLimit := settings.MaxDeliver == c.settings.MaxDeliver
	c.setSettings(settings)
	c.note(settingsChanged)
	if sameLimit {
		return
	}
	for _, offset := range c.due.all() {
		c.release(offset, c.leases[offset])
	}
}

// NextDue returns the offset of the next message through Last that may be delivered now, if there is one.
//
// A restored position may have more holes than MaxAckPending, for example after that was lowered. A hole is therefore admitted
// like a new message.
func (c *Cursor) NextDue() (geo.Offset, bool) {
	holeIsDue := c.holeCount > 0 && c.admits(c.holes[0], c.Open()-c.holeCount)
	switch {
	case holeIsDue && (c.due.len == 0 || c.holes[0] < c.due.first()):
		return c.holes[0], true
	case c.due.len == 0 || c.settings.Paused:
		return 0, false
	}
	return c.due.first(), true
}

// Admits reports whether an offset after Last may be delivered now.
func (c *Cursor) Admits(offset geo.Offset) bool { return c.admits(offset, c.Open()) }

func (c *Cursor) admits(offset geo.Offset, open int) bool {
	s := &c.settings
	full := s.MaxAckPending > 0 && open >= s.MaxAckPending
	beyondLimit := s.Limit > 0 && offset > s.Limit
	return !s.Paused && !full && !beyondLimit
}

// Deliver leases the offset from NextDue, or one that Admits accepts. The offsets between Last and the latter are passed.
func (c *Cursor) Deliver(offset geo.Offset, now int64) {
	c.sequence++
	lease, repeated := c.leases[offset]
	if !repeated {
		lease.Sequence = c.sequence
		c.last = offset
	}
	lease.State = InFlight
	lease.Deliveries++
	lease.Since = now
	c.set(offset, lease)
}

// Pass completes the offsets after Last up to through, which have no message for the group.
func (c *Cursor) Pass(through geo.Offset) {
	if through > c.last {
		c.last = through
		c.note(positionChanged)
	}
}

// Truncate forgets the offsets after end.
func (c *Cursor) Truncate(end geo.Offset) {
	if c.last <= end {
		return
	}
	s := c.Snapshot()
	s.Last = end
	s.Pending = slices.DeleteFunc(s.Pending, func(p group.Pending) bool { return p.Offset > end })
	c.Restore(s)
}

// Ack completes a message that a member has processed, if it has a lease.
func (c *Cursor) Ack(offset geo.Offset) {
	if _, leased := c.leases[offset]; leased {
		c.set(offset, Lease{})
	}
}

// Nak ends a delivery as failed, and reports whether the message was open.
//
// As in JetStream, a delay moves the start of the lease so that AckWait ends after it. A backoff step that is longer than
// AckWait therefore adds the difference, for which clients compensate.
func (c *Cursor) Nak(offset geo.Offset, delay time.Duration, now int64) bool {
	lease := c.leases[offset]
	switch {
	case !lease.isOpen():
		return false
	case delay == 0:
		c.release(offset, lease)
	default:
		lease.State = InFlight
		lease.Since = now - int64(c.settings.AckWait) + int64(min(max(delay, -maxDelay), maxDelay))
		c.set(offset, lease)
	}
	return true
}

// maxDelay keeps times from overflowing.
const maxDelay = 100 * 365 * 24 * time.Hour

// Extend restarts the ack wait of a message in flight.
func (c *Cursor) Extend(offset geo.Offset, now int64) {
	if lease := c.leases[offset]; lease.State == InFlight {
		lease.Since = now
		c.set(offset, lease)
	}
}

// Return takes back a delivery that no application has received. It does nothing if the message has been delivered again.
func (c *Cursor) Return(offset geo.Offset, deliveries uint64) {
	lease := c.leases[offset]
	if lease.isOpen() && deliveries > 0 && lease.Deliveries == deliveries {
		lease.Deliveries--
		c.release(offset, lease)
	}
}

// expiryResolution is the least time between two deadlines, so that leases expire in batches.
const expiryResolution = 5 * time.Millisecond

// Expire ends the deliveries whose ack wait has passed.
func (c *Cursor) Expire(now int64) {
	if c.deadline == 0 || now < c.deadline {
		return
	}
	var expired []geo.Offset
	c.deadline = 0
	for len(c.timers) > 0 {
		first := c.timers[0]
		obsolete := c.isObsolete(first)
		if !obsolete && first.at > now {
			c.deadline = max(first.at, now+int64(expiryResolution))
			break
		}
		if !obsolete {
			expired = append(expired, first.offset)
		}
		c.timers.removeFirst()
	}
	slices.Sort(expired)
	for _, offset := range slices.Compact(expired) {
		c.release(offset, c.leases[offset])
	}
}

// TakeExhausted returns the messages that have used their last delivery since the previous call.
func (c *Cursor) TakeExhausted() []geo.Offset {
	offsets := c.newlyExhausted
	c.newlyExhausted = nil
	return offsets
}

// Snapshot returns the state that a handover passes to another region.
func (c *Cursor) Snapshot() group.Snapshot {
	s := group.Snapshot{Last: c.last, Sequence: c.sequence}
	for offset, lease := range c.Ascending() {
		p := group.Pending{Offset: offset, Deliveries: lease.Deliveries}
		if lease.State == InFlight {
			p.Since = time.Unix(0, lease.Since)
		}
		s.Pending = append(s.Pending, p)
	}
	return s
}

// Restore replaces the position and the leases.
func (c *Cursor) Restore(s group.Snapshot) {
	*c = Cursor{settings: c.settings, waiters: c.waiters, version: c.version, last: s.Last}
	c.note(everything)
	pending := uint64(len(s.Pending))
	c.sequence = max(s.Sequence, pending) - pending
	for _, p := range s.Pending {
		c.sequence++
		lease := Lease{State: InFlight, Deliveries: p.Deliveries, Sequence: c.sequence}
		if p.Since.IsZero() {
			c.release(p.Offset, lease)
			continue
		}
		lease.Since = p.Since.UnixNano()
		c.set(p.Offset, lease)
	}
}

// release makes a message due, unless it has no deliveries left.
func (c *Cursor) release(offset geo.Offset, lease Lease) {
	lease.State = Due
	if limit := c.settings.MaxDeliver; limit > 0 && lease.Deliveries >= uint64(limit) {
		lease.State = Exhausted
		c.newlyExhausted = append(c.newlyExhausted, offset)
	}
	c.set(offset, lease)
}

// set replaces or removes a lease, and updates the derived fields.
func (c *Cursor) set(offset geo.Offset, lease Lease) {
	before := c.leases[offset]
	if before.State != lease.State || before.isHole() != lease.isHole() {
		c.leave(offset, before)
		c.enter(offset, lease)
	}
	if before.isRedelivered() {
		c.redelivered--
	}
	if lease.isRedelivered() {
		c.redelivered++
	}
	if before.State == complete && lease.State != complete {
		c.addOffset(offset)
	}
	if lease.isOpen() {
		c.openFrom = min(c.openFrom, offset)
	}
	switch {
	case lease.State == complete:
		delete(c.leases, offset)
	case c.leases == nil:
		c.leases = map[geo.Offset]Lease{offset: lease}
	default:
		c.leases[offset] = lease
	}
	c.peak = max(c.peak, len(c.leases))
	if len(c.leases) == 0 {
		c.clearIndexes()
	}
	for len(c.holes) > 0 && !c.leases[c.holes[0]].isHole() {
		c.holes = c.holes[1:]
	}
	c.startTimer(offset, lease)
	c.pruneTimers()
	c.pruneOffsets()
	c.noteLease(offset)
}

// maxIdleCapacity is the number of leases for which a cursor without any keeps memory.
const maxIdleCapacity = 1 << 14

// clearIndexes is called when the last lease has ended. Maps and slices do not shrink, so large ones are replaced.
func (c *Cursor) clearIndexes() {
	c.deadline = 0
	c.timers = c.timers[:0]
	c.offsets = c.offsets[:0]
	if c.peak > maxIdleCapacity {
		c.leases = nil
		c.timers = nil
		c.offsets = nil
		c.due = dueQueue{}
		c.peak = 0
	}
}

func (c *Cursor) leave(offset geo.Offset, lease Lease) {
	switch {
	case lease.State == Exhausted:
		c.exhausted--
	case lease.isHole():
		c.holeCount--
	case lease.State == Due:
		c.due.remove(offset)
	}
}

func (c *Cursor) enter(offset geo.Offset, lease Lease) {
	switch {
	case lease.State == Exhausted:
		c.exhausted++
	case lease.isHole():
		c.holes = append(c.holes, offset)
		c.holeCount++
	case lease.State == Due:
		c.due.push(offset)
	}
}

func (c *Cursor) expiry(lease Lease) int64 {
	wait := c.settings.AckWait
	if steps := uint64(len(c.settings.Backoff)); steps > 0 {
		wait = c.settings.Backoff[min(max(lease.Deliveries, 1), steps)-1]
	}
	return lease.Since + int64(wait)
}
