package recovery

import (
	"context"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/internal/node/replication/recovery/machine"
	"geomq/internal/node/service/logs"
)

const (
	// maxQueries limits the queries to one region that recoveries have in flight. If a thousand logs asked at once, all would time out.
	maxQueries = 64
	// maxQueryTime allows for a search for holes, and the brief query that follows its failure.
	maxQueryTime = 2 * logs.SlowQueryTimeout
)

// queryLimit admits the queries to one region.
type queryLimit struct {
	inFlight   chan struct{}
	answeredAt atomic.Pointer[time.Time]
}

func (m *Manager) queryLimitOf(region geo.Region) *queryLimit {
	limit, found := m.queryLimits.Load(region)
	if !found {
		limit, _ = m.queryLimits.LoadOrStore(region, &queryLimit{inFlight: make(chan struct{}, maxQueries)})
	}
	return limit.(*queryLimit)
}

// run waits for its turn, and then sends a query to the region.
func (l *queryLimit) run(ctx context.Context, region geo.Region, query func() answer) answer {
	select {
	case l.inFlight <- struct{}{}:
	case <-ctx.Done():
		return answer{region: region, event: machine.NoResponse{Region: region, Reason: ctx.Err().Error()}, failed: true}
	}
	defer func() { <-l.inFlight }()
	a := query()
	if a.isResponse() {
		l.answeredAt.Store(new(time.Now()))
	}
	return a
}

// isBusy reports whether queries wait for their turn, although the region is answering.
func (l *queryLimit) isBusy() bool {
	answeredAt := l.answeredAt.Load()
	return len(l.inFlight) == maxQueries && answeredAt != nil && time.Since(*answeredAt) < maxQueryTime
}
