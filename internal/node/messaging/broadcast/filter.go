package broadcast

import (
	"context"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

// MaxAge is the age beyond which an entry is history, and is not broadcast.
const MaxAge = 5 * time.Second

const (
	// measureInterval is the shortest time between two measurements of the origin's clock.
	measureInterval = 10 * time.Second
	// measureTimeout bounds one measurement, during which entries wait and age.
	measureTimeout = 2 * time.Second
	// futureTolerance is how far in the future an entry may seem to be before the clock is measured again.
	futureTolerance = time.Second
)

// filter selects the entries of a CommitLog that are to be broadcast.
type filter struct {
	// askAge returns the age of an entry by the origin's clock. It is nil for the region's own logs.
	askAge func(context.Context, geo.Offset) (time.Duration, error)

	skew       time.Duration // converts a time of the origin to local time
	measured   bool          // a measurement has succeeded
	measuredAt time.Time     // time of the last attempt

	lastOffset geo.Offset // offset of the newest selected or skipped entry
	lastTime   int64

	skipped uint64 // entries that were too old; the owner resets it
	result  []entry.Entry
}

// live returns the entries that are recent and have not been seen before. The result is valid until the next call.
func (f *filter) live(ctx context.Context, entries []entry.Entry) []entry.Entry {
	f.measure(ctx, &entries[len(entries)-1])
	oldest := time.Now().Add(-MaxAge - f.skew).UnixNano()
	f.result = f.result[:0]
	for i := range entries {
		e := &entries[i]
		if e.Offset <= f.lastOffset && e.Time <= f.lastTime { // a rebuilt replica receives its entries again
			continue
		}
		f.lastOffset, f.lastTime = e.Offset, max(f.lastTime, e.Time)
		if e.Time < oldest {
			f.skipped++
		} else {
			f.result = append(f.result, *e)
		}
	}
	return f.result
}

// measure updates the skew if it is unknown, or if the entry's age suggests that a clock has changed. Timestamps alone cannot
// tell a backlog from a slow clock, nor recent entries from the backlog of a fast one.
func (f *filter) measure(ctx context.Context, e *entry.Entry) {
	age := time.Since(e.When()) - f.skew
	plausible := f.measured && age > -futureTolerance && age < MaxAge/2
	if f.askAge == nil || plausible || time.Since(f.measuredAt) < measureInterval {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	age, err := f.askAge(ctx, e.Offset)
	f.measuredAt = time.Now()
	if err == nil {
		f.skew = time.Since(e.When()) - age
		f.measured = true
	}
}
