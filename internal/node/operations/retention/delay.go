package retention

import (
	"time"

	"geomq/geo"
)

// holdGrace is how long messages may be overdue before that counts as a hold.
const holdGrace = 10 * time.Second

// delay measures for how long retention has been waiting. A busy log with a low limit nearly always has some entries that are due and
// needed, although each of them is so only briefly.
type delay struct {
	// target was due at markedAt, and the floor has not reached it since.
	target   geo.Offset
	markedAt time.Time
	since    time.Time
}

// update returns when the log began to be held, or zero if it is not.
func (d *delay) update(now time.Time, floor, due geo.Offset) time.Time {
	isLate := now.Sub(d.markedAt) >= holdGrace
	reached := floor >= min(d.target, due)
	switch {
	case floor >= due, reached && !isLate:
		d.since = time.Time{}
	case !reached && isLate && d.since.IsZero():
		d.since = d.markedAt
	}
	if reached {
		d.target = due
		d.markedAt = now
	}
	return d.since
}
