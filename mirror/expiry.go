package mirror

import (
	"context"

	"geomq/geo"
)

// DeletionExpirer is an optional interface of a Replica whose deletion records expire.
type DeletionExpirer interface {
	// ExpireDeletions removes the records that are obsolete now that the origin's log begins at first.
	ExpireDeletions(ctx context.Context, first geo.Offset) error
}

// DeletionCounter is an optional interface of a HeldLog, with which a query need not read all deletions.
type DeletionCounter interface {
	// LastDeletion returns the number of the last deletion, or 0.
	LastDeletion(ctx context.Context) (uint64, error)
}

// lastDeletion returns the number of the last deletion of log, or 0.
func lastDeletion(ctx context.Context, log HeldLog) (last uint64, err error) {
	if counter, ok := innermost(log).(DeletionCounter); ok {
		return counter.LastDeletion(ctx)
	}
	err = eachDeletion(ctx, log, 0, func(d *geo.Deletion) { last = d.Number })
	return last, err
}

// lastDeleted returns the highest offset that a deletion of log names, or 0.
func lastDeleted(ctx context.Context, log HeldLog) (last geo.Offset, err error) {
	err = eachDeletion(ctx, log, 0, func(d *geo.Deletion) { last = max(last, d.Offsets[len(d.Offsets)-1]) })
	return last, err
}
