package logs

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/wan"
	"geomq/mirror"
)

const (
	// QueryTimeout limits one query for a log's state, without the time for the network (see wan.WithTimeout).
	QueryTimeout = 800 * time.Millisecond
	// SlowQueryTimeout limits a query to a region that has not been answering. On a slow path, connecting alone takes
	// several round trips.
	SlowQueryTimeout = 5 * time.Second
	// StartupWait is how long a starting node waits for other nodes that may have newer state.
	StartupWait = time.Second
)

// ErrIncompleteDeletions indicates that a region did not return all the deletions that it knows.
var ErrIncompleteDeletions = errors.New("it did not return its deletions")

// QueryAll queries regions concurrently for their state of the log.
func (l *Log) QueryAll(ctx context.Context, regions []geo.Region) (replies map[geo.Region]mirror.HolderState, failed map[geo.Region]error) {
	ctx, cancel := wan.WithTimeout(ctx, SlowQueryTimeout, l.Querier, regions...)
	defer cancel()
	replies, failed = map[geo.Region]mirror.HolderState{}, map[geo.Region]error{}
	var group sync.WaitGroup
	var mu sync.Mutex
	for _, region := range regions {
		group.Go(func() {
			standing, _, err := mirror.QueryHolder(ctx, l.Querier, region, l.ID, l.Region)
			if err == nil && standing.Problem != "" {
				err = errors.New(standing.Problem)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed[region] = err
			} else {
				replies[region] = standing
			}
		})
	}
	group.Wait()
	return replies, failed
}

// DeletionsAfter fetches a region's deletions numbered above after. It returns at least one, or an error.
func (l *Log) DeletionsAfter(ctx context.Context, region geo.Region, after uint64) ([]geo.Deletion, error) {
	ctx, cancel := context.WithTimeout(ctx, SlowQueryTimeout)
	defer cancel()
	page, _, err := mirror.QueryDeletions(ctx, l.Querier, region, l.ID, l.Region, after)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrIncompleteDeletions, err)
	}
	if len(page) == 0 {
		return nil, fmt.Errorf("%w after number %d", ErrIncompleteDeletions, after)
	}
	return page, nil
}

// EpochsCompatible reports whether two epoch tables can belong to the same log.
func EpochsCompatible(a, b geo.Epochs) bool { return a.Extends(b) || b.Extends(a) }
