package master

import (
	"time"

	"geomq/geo"
	"geomq/geo/vote"
)

// A new epoch starts after every offset that the previous master may have used. A master may use the offsets that a
// majority of the voters has reserved: minReserve beyond a log's end, or reserveDuration at the log's peak rate. It
// reserves more when half is used.
//
// If a burst uses up the reservation before the voters have extended it, producers wait. The reserve is not larger
// because its unused part becomes a hole, which takes time to skip.
const (
	minReserve      = 50_000
	reserveDuration = 4 * time.Second
)

// writeRate tracks a log's write rate.
type writeRate struct {
	last geo.Offset
	at   time.Time
	peak float64 // entries per second
}

// observe records a log's end and returns the number of offsets to reserve beyond it.
func (r *writeRate) observe(last geo.Offset, now time.Time) geo.Offset {
	if passed := now.Sub(r.at).Seconds(); !r.at.IsZero() && passed > 0 && last > r.last {
		r.peak = max(r.peak, float64(last-r.last)/max(passed, tickInterval.Seconds()))
	}
	r.last, r.at = last, now
	return max(minReserve, geo.Offset(r.peak*reserveDuration.Seconds()))
}

// takeExhausted returns the reservations for which producers wait. A log that is being closed has no tail monitor, but
// its fence waits behind those producers, so it must be extended too.
func (t *term) takeExhausted() (positions []vote.Position) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for stream, next := range t.exhausted {
		position, requested := t.wanted[stream]
		if !requested {
			position = t.granted[stream]
		}
		position.Offset = next + minReserve
		positions = append(positions, position)
	}
	clear(t.exhausted)
	return positions
}

// raise extends the reservations that are half used.
func (t *term) raise() {
	if serves, _ := t.now(); !serves {
		return
	}
	for _, position := range t.takeExhausted() {
		_ = t.want(position) // the voters track it already
	}
	for _, l := range t.own.all() {
		if !l.IsOrigin() || !l.Opened() {
			continue
		}
		// The tail monitor lags by less than half of minReserve.
		tail := l.Store.Tails.TailOf(l.ID)
		if tail == nil { // this node no longer writes the log
			continue
		}
		extent, seen := tail.Recent()
		if !seen {
			continue
		}
		ahead := l.rate.observe(extent.Last, time.Now())
		t.mu.Lock()
		want, ok := t.wanted[l.ID.Stream()]
		t.mu.Unlock()
		if ok && extent.Last+ahead/2 > want.Offset {
			_ = t.want(reachOf(l.ID, extent.Epochs, extent.Last+ahead)) // the voters track it already
		}
	}
}
