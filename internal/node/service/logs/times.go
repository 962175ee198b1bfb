package logs

import (
	"context"
	"time"

	"geomq/geo"
)

// Before returns the offset before the first entry with an origin time at or after at. It uses binary search, which
// assumes that times ascend.
func Before(ctx context.Context, log Stored, extent geo.Extent, at time.Time) (geo.Offset, error) {
	low, high := extent.First-1, extent.Last // entries up to low are older; entries after high are not
	for low < high {
		middle := low + (high-low)/2 + 1
		found, when, err := FirstFrom(ctx, log, geo.Range{First: middle, Last: high})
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

// FirstFrom returns the offset and time of the first entry in r, or an offset after r.
func FirstFrom(ctx context.Context, log Stored, r geo.Range) (geo.Offset, time.Time, error) {
	// There is usually an entry at r.First, and looking it up is much cheaper than a reader.
	if when, err := log.OriginTime(ctx, r.First); err == nil {
		return r.First, when, nil
	}
	for e, err := range Entries(ctx, log, r) {
		if err != nil {
			return 0, time.Time{}, err
		}
		return e.Offset, e.When(), nil
	}
	return r.Last + 1, time.Time{}, nil
}
