package virtual

import (
	"time"
)

// Each delivery reports the backlog of all parts, and some applications read until it is 0. A session learns a part's
// backlog from that part's deliveries. But the first of them may come late: another region has to hand the part over, or the
// client's batch is already full. Until then the session uses the count that the consumer's info has for the part.

const (
	// countTimeout bounds the query of a part's consumer. The count is then derived from the group's position.
	countTimeout = 100 * time.Millisecond
	// recountInterval is how often a count above 0 is repeated, because members elsewhere may receive those messages.
	recountInterval = time.Second
)

// backlog returns the number of messages that the source has yet to deliver, as far as it is known.
func (src *source) backlog() uint64 { return max(src.pending, src.counted) }

// backlog returns the number of messages that no client has received, as far as it is known.
func (s *session) backlog() (n uint64) {
	for _, src := range s.sources {
		n += src.backlog() + src.queue.fresh
	}
	return n
}

func (src *source) needsCount(now time.Time) bool {
	if src.received.Sequence > 0 {
		return false
	}
	return src.countedAt.IsZero() || (src.counted > 0 && now.Sub(src.countedAt) > recountInterval)
}
