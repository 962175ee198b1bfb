package private

import "geomq/geo"

// A master that is cut off keeps its lease for a while, and its successor starts after the offsets that the voters have
// reserved for it. However fast producers publish, the master must therefore stop at its reservation. The committer checks
// before each write. One write adds at most maxCommit messages, or one atomic batch, and the gap before the next epoch is
// larger than either.

// Reservation reports whether a message with this subject may have the offset next. If not, raised is closed when the
// answer may have changed. It is nil if the answer is final.
type Reservation func(subject string, next geo.Offset) (reserved bool, raised <-chan struct{})

// awaitReservation blocks until an offset is reserved for m. It returns false if none will be, or if the stream stops.
func (c *committer) awaitReservation(m *inbound) bool {
	if c.reservation == nil {
		return true
	}
	for {
		c.mu.RLock()
		next := geo.Offset(*c.last + 1)
		c.mu.RUnlock()
		reserved, raised := c.reservation(m.Subject, next)
		if reserved || raised == nil {
			return reserved
		}
		select {
		case <-raised:
		case <-c.stopped:
			return false
		}
	}
}
