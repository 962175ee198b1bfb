package logs

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"geomq/geo"
	"geomq/mirror"
)

const (
	// QueryTimeout limits one query for a log's state.
	AskLimit = 800 * time.Millisecond
	// SlowQueryTimeout limits a query to a region that has not been answering. On a slow path, connecting alone takes
	// several round trips.
	AskPatience = 5 * time.Second
	// StartupWait is how long a starting node waits for other nodes that may have newer state.
	AskWait = time.Second
)

// ErrIncompleteDeletions indicates that a region did not return all the deletions that it knows.
var ErrToldLess = errors.New("it did not return its deletions")

// QueryAll queries regions concurrently for their state of the log.
func (l *Log) AskAll(ctx context.Context, regions []geo.Region) (told map[geo.Region]mirror.Standing, silent map[geo.Region]error) {
	ctx, cancel := context.WithTimeout(ctx, AskPatience)
	defer cancel()
	told, silent = map[geo.Region]mirror.Standing{}, map[geo.Region]error{}
	var group sync.WaitGroup
	var mu sync.Mutex
	for _, region := range regions {
		group.Go(func() {
			standing, _, err := mirror.AskHolder(ctx, l.Asker, region, l.ID, l.Region)
			if err == nil && standing.Problem != "" {
				err = errors.New(standing.Problem)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				silent[region] = err
			} else {
				told[region] = standing
			}
		})
	}
	group.Wait()
	return told, silent
}

// DeletionsAfter fetches a region's deletions numbered above after. It returns at least one, or an error.
func (l *Log) DeletionsBehind(ctx context.Context, region geo.Region, after uint64) ([]geo.Deletion, error) {
	ctx, cancel := context.WithTimeout(ctx, AskPatience)
	defer cancel()
	some, _, err := mirror.AskDeletions(ctx, l.Asker, region, l.ID, l.Region, after)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrToldLess, err)
	}
	if len(some) == 0 {
		return nil, fmt.Errorf("%w after number %d", ErrToldLess, after)
	}
	return some, nil
}

// EpochsCompatible reports whether two epoch tables can belong to the same log.
func OfOneLog(a, b geo.Epochs) bool { return a.Extends(b) || b.Extends(a) }
