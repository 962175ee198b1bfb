package machine

import (
	"cmp"
	"iter"
	"slices"

	"geomq/geo"
)

// A cursor may have a million leases, so no frequent operation may examine all of them. The indexes in this file keep obsolete
// entries until they reach the front or outnumber the others. A change of a lease therefore takes amortized logarithmic time.

// isWasteful reports whether an index should be compacted. The constant spares small ones.
func isWasteful(entries, live int) bool { return entries > 2*live+64 }

// Floor returns the lowest offset whose lease is open, and the sequence of its first delivery. ok is false if there is none.
func (c *Cursor) Floor() (offset geo.Offset, sequence uint64, ok bool) {
	at, _ := slices.BinarySearch(c.offsets, c.openFrom)
	for _, offset := range c.offsets[at:] {
		c.openFrom = offset
		if lease := c.leases[offset]; lease.isOpen() {
			return offset, lease.Sequence, true
		}
	}
	return 0, 0, false
}

// Redelivered returns the number of leases that have had several deliveries, or are exhausted.
func (c *Cursor) Redelivered() int { return c.redelivered }

// Ascending returns the leases by offset. The cursor must not be modified during the iteration.
func (c *Cursor) Ascending() iter.Seq2[geo.Offset, Lease] {
	return func(yield func(geo.Offset, Lease) bool) {
		for _, offset := range c.offsets {
			lease, leased := c.leases[offset]
			if leased && !yield(offset, lease) {
				return
			}
		}
	}
}

// Below returns the offsets of the leases before end, including exhausted ones, as a new ascending slice.
func (c *Cursor) Below(end geo.Offset) []geo.Offset {
	n, _ := slices.BinarySearch(c.offsets, end)
	return slices.DeleteFunc(slices.Clone(c.offsets[:n]), c.isComplete)
}

// leased returns the offsets of all leases as a new ascending slice.
func (c *Cursor) leased() []geo.Offset {
	return slices.DeleteFunc(slices.Clone(c.offsets), c.isComplete)
}

func (c *Cursor) isComplete(offset geo.Offset) bool { return c.leases[offset].State == complete }

// addOffset lists a new lease. That takes constant time if leases are added in ascending order.
func (c *Cursor) addOffset(offset geo.Offset) {
	if n := len(c.offsets); n == 0 || c.offsets[n-1] < offset {
		c.offsets = append(c.offsets, offset)
		return
	}
	if at, listed := slices.BinarySearch(c.offsets, offset); !listed {
		c.offsets = slices.Insert(c.offsets, at, offset)
	}
}

func (c *Cursor) pruneOffsets() {
	for len(c.offsets) > 0 && c.isComplete(c.offsets[0]) {
		c.offsets = c.offsets[1:]
	}
	if isWasteful(len(c.offsets), len(c.leases)) {
		c.offsets = slices.DeleteFunc(c.offsets, c.isComplete)
	}
}

// dueQueue holds distinct offsets in the order of their redelivery. The zero value is empty.
type dueQueue struct {
	entries []geo.Offset // the first is never obsolete
	// obsolete counts the removed entries of each offset. They precede its current entry, if it has one.
	obsolete map[geo.Offset]int
	len      int
}

func (q *dueQueue) first() geo.Offset { return q.entries[0] }

func (q *dueQueue) push(offset geo.Offset) {
	q.entries = append(q.entries, offset)
	q.len++
}

// remove removes an offset that is in the queue.
func (q *dueQueue) remove(offset geo.Offset) {
	q.len--
	switch {
	case q.first() == offset:
		q.entries = q.entries[1:]
	case q.obsolete == nil:
		q.obsolete = map[geo.Offset]int{offset: 1}
	default:
		q.obsolete[offset]++
	}
	for len(q.entries) > 0 && q.discard(q.first()) {
		q.entries = q.entries[1:]
	}
	if isWasteful(len(q.entries), q.len) {
		q.entries = q.all()
		q.obsolete = nil
	}
}

// discard reports whether the first entry of an offset is obsolete. The caller must then drop that entry.
func (q *dueQueue) discard(offset geo.Offset) bool {
	n := q.obsolete[offset]
	if n > 1 {
		q.obsolete[offset]--
	} else {
		delete(q.obsolete, offset)
	}
	return n > 0
}

// all returns the offsets in a new slice.
func (q *dueQueue) all() []geo.Offset {
	offsets := make([]geo.Offset, 0, q.len)
	skipped := map[geo.Offset]int{}
	for _, offset := range q.entries {
		if skipped[offset] < q.obsolete[offset] {
			skipped[offset]++
			continue
		}
		offsets = append(offsets, offset)
	}
	return offsets
}

// timer is the expiry of a lease. It is obsolete if the lease has changed since.
type timer struct {
	at     int64
	offset geo.Offset
}

// timerHeap is a binary min-heap by time. Package heap would allocate for each delivery.
type timerHeap []timer

func (h *timerHeap) push(t timer) {
	*h = append(*h, t)
	timers := *h
	for child := len(timers) - 1; child > 0; {
		parent := (child - 1) / 2
		if timers[parent].at <= timers[child].at {
			return
		}
		timers[parent], timers[child] = timers[child], timers[parent]
		child = parent
	}
}

func (h *timerHeap) removeFirst() {
	last := len(*h) - 1
	(*h)[0] = (*h)[last]
	*h = (*h)[:last]
	timers := *h
	for parent, child := 0, 1; child < last; parent, child = child, 2*child+1 {
		if child+1 < last && timers[child+1].at < timers[child].at {
			child++
		}
		if timers[parent].at <= timers[child].at {
			return
		}
		timers[parent], timers[child] = timers[child], timers[parent]
	}
}

func (c *Cursor) isObsolete(t timer) bool {
	lease := c.leases[t.offset]
	return lease.State != InFlight || c.expiry(lease) != t.at
}

// startTimer times a lease if it is in flight.
func (c *Cursor) startTimer(offset geo.Offset, lease Lease) {
	if lease.State != InFlight {
		return
	}
	expiry := c.expiry(lease)
	c.timers.push(timer{expiry, offset})
	if c.deadline == 0 || expiry < c.deadline {
		c.deadline = expiry
	}
}

func (c *Cursor) pruneTimers() {
	if !isWasteful(len(c.timers), len(c.leases)) {
		return
	}
	c.timers = slices.DeleteFunc(c.timers, c.isObsolete)
	// A sorted slice is a heap. A lease that has returned to an earlier expiry has several equal timers.
	slices.SortFunc(c.timers, func(a, b timer) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.offset, b.offset)) })
	c.timers = slices.Compact(c.timers)
}

// setSettings replaces the settings, and restarts the timers if they depend on the change.
func (c *Cursor) setSettings(settings Settings) {
	sameWaits := settings.AckWait == c.settings.AckWait && slices.Equal(settings.Backoff, c.settings.Backoff)
	c.settings = settings
	if sameWaits {
		return
	}
	c.timers = nil
	c.deadline = 0
	for offset, lease := range c.Ascending() {
		c.startTimer(offset, lease)
	}
}
