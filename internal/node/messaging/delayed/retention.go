package delayed

import (
	"context"
	"errors"
	"time"

	"geomq/geo"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// maxClockSkew is the margin for comparing another region's timestamps with this region's.
const maxClockSkew = time.Hour

// forgetDeleted keeps deleted messages from counting as pending until they are due. forgotten has the offsets of earlier calls.
func (w *logWorker) forgetDeleted(ctx context.Context, forgotten map[geo.Region]geo.Ranges) {
	for _, region := range w.Regions() {
		deleted := w.deleted(ctx, region).Intersect(geo.Range{First: 1, Last: w.known(region)})
		w.mu.Lock()
		w.machine.Forget(region, geo.Minus(deleted, forgotten[region]))
		w.mu.Unlock()
		forgotten[region] = deleted
	}
}

// trimExpired removes the expired entries before the first one that is still needed. The stream has no age limit of its own,
// because that would also remove pending messages: after the option later was lowered, after an outage, or after a restore.
func (w *logWorker) trimExpired(ctx context.Context) error {
	if !w.scheduler.Configured.MayDelete(w.ID.Log) {
		return nil
	}
	config, named := w.scheduler.Configured.Named(w.ID.Log)
	if !named {
		return nil
	}
	cutoff := time.Now().Add(-config.Retention.MaxAge)
	for _, region := range w.Regions() {
		oldest, err := w.oldestNeeded(ctx, region)
		if err != nil {
			return err
		}
		if oldest.Before(cutoff) {
			cutoff = oldest
		}
	}
	held := w.Stored()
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
	w.mu.Lock()
	first := min(expired+1, w.machine.FirstNeeded(w.Region))
	w.mu.Unlock()
	return held.Trim(ctx, min(first, w.scheduler.Retention.Permit(w.ID, first)))
}

// oldestNeeded returns the time since which this region's records about another region are needed: while that region has an
// open claim, or has not adopted the outcome of one of its messages. It also trims the machine to that region's log.
func (w *logWorker) oldestNeeded(ctx context.Context, region geo.Region) (time.Time, error) {
	held, err := w.Store.Lookup(ctx, w.of(region))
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
	w.mu.Lock()
	w.machine.Trim(region, extent.First)
	needed := w.machine.Claim(region)
	for _, t := range w.machine.Foreign(region, 1) {
		if needed == 0 || t.Offset < needed {
			needed = t.Offset
		}
	}
	w.mu.Unlock()
	if needed == 0 || region == w.Region {
		return time.Now(), nil
	}
	for e, err := range logs.Entries(ctx, held.Checked(), geo.Range{First: min(needed, extent.Last), Last: extent.Last}) {
		if err != nil {
			return time.Time{}, err
		}
		return e.When().Add(-maxClockSkew), nil
	}
	return time.Time{}, nil
}
