package delayed

import (
	"context"
	"errors"
	"time"

	"geomq/geo"
	"geomq/internal/service/logs"
	"geomq/mirror"
)

// maxClockSkew is the margin for comparing another region's timestamps with this region's.
const maxClockSkew = time.Hour

// retention applies the age limit of the region's log. The stream has no age limit of its own, because that would also remove
// pending messages: after the option later was lowered, after an outage, or after a restore.
type retention struct{ *logWorker }

// trim removes the expired entries before the first one that is still needed.
func (r *retention) trim(ctx context.Context) error {
	config, named := r.scheduler.Configured.Named(r.ID.Log)
	if !named {
		return nil
	}
	cutoff := time.Now().Add(-config.Retention.MaxAge)
	for _, region := range r.Regions() {
		oldest, err := r.oldestNeeded(ctx, region)
		if err != nil {
			return err
		}
		if oldest.Before(cutoff) {
			cutoff = oldest
		}
	}
	held := r.Stored()
	extent, err := held.Extent(ctx)
	if err != nil || extent.Entries == 0 {
		return err
	}
	if first, err := held.Entry(ctx, extent.First); err == nil && first.When().After(cutoff) {
		return nil
	}
	expired, err := logs.Before(ctx, held, extent, cutoff)
	if err != nil {
		return err
	}
	r.mu.Lock()
	first := min(expired+1, r.machine.FirstNeeded(r.Region))
	r.mu.Unlock()
	return held.Trim(ctx, first)
}

// oldestNeeded returns the time since which this region's records about another region are needed: while that region has an
// open claim, or has not adopted the outcome of one of its messages. It also trims the machine to that region's log.
func (r *retention) oldestNeeded(ctx context.Context, region geo.Region) (time.Time, error) {
	held, err := r.Store.Lookup(ctx, r.of(region))
	if errors.Is(err, mirror.ErrNoLog) {
		return time.Now(), nil
	}
	if err != nil {
		return time.Time{}, err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return time.Time{}, err
	}
	r.mu.Lock()
	r.machine.Trim(region, extent.First)
	needed := r.machine.Claim(region)
	for _, t := range r.machine.Foreign(region, 1) {
		if needed == 0 || t.Offset < needed {
			needed = t.Offset
		}
	}
	r.mu.Unlock()
	if needed == 0 || region == r.Region {
		return time.Now(), nil
	}
	for e, err := range logs.Entries(ctx, held, geo.Range{First: min(needed, extent.Last), Last: extent.Last}) {
		if err != nil {
			return time.Time{}, err
		}
		return e.When().Add(-maxClockSkew), nil
	}
	return time.Time{}, nil
}
