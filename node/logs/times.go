package logs

import (
	"context"
	"time"

	"geomq/geo"
)

// Before is the last offset in front of the first entry that its origin took at that
// time or later. It asks for a few entries only, as if their times ascended.
func Before(ctx context.Context, log Stored, extent geo.Extent, at time.Time) (geo.Offset, error) {
	low, high := extent.First-1, extent.Last // what is up to low is older, what is behind high is not
	for low < high {
		middle := low + (high-low)/2 + 1
		found, when, err := firstFrom(ctx, log, geo.Range{First: middle, Last: high})
		if err != nil {
			return 0, err
		}
		if found > high || !when.Before(at) {
			high = middle - 1
			continue
		}
		low = found
	}
	return low, nil
}

// firstFrom is the first entry in r and its time, or an offset behind r.
func firstFrom(ctx context.Context, log Stored, r geo.Range) (geo.Offset, time.Time, error) {
	// Mostly there is one at r.First, and asking for it costs a fraction of reading.
	if e, err := log.Entry(ctx, r.First); err == nil {
		return r.First, e.When(), nil
	}
	for e, err := range Entries(ctx, log, r) {
		if err != nil {
			return 0, time.Time{}, err
		}
		return e.Offset, e.When(), nil
	}
	return r.Last + 1, time.Time{}, nil
}
