package groups

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// The replica of a down region's log can grow again, when the region returns or a third region had more of it. Groups
// that consume it here are paused first, which gives the positions of that region time to arrive.

const (
	// arrivalGap is the idle time after which a new entry starts an arrival.
	arrivalGap = time.Second
	// arrivalTimeout limits how long members are paused for an arrival.
	arrivalTimeout = 10 * time.Second
)

// arrival tracks a burst of late entries in a replica.
type arrival struct {
	newest atomic.Int64 // time of the last entry, in Unix nanoseconds

	mu     sync.Mutex // guards the fields below; held while consumers are paused and resumed
	began  time.Time  // zero if no arrival is in progress
	latest time.Time  // when the latest arrival began
	goal   geo.Offset // the origin's last offset, as reported after began
}

// arriving is called before entries are written to a replica.
func (l *groupLog) arriving(ctx context.Context) {
	now := time.Now()
	before := l.arrival.newest.Swap(now.UnixNano())
	if l.IsOwn() || l.ID.Log.Internal() || now.UnixNano()-before < int64(arrivalGap) {
		return
	}
	coord := l.coord
	if table, _ := coord.Regions.States(); table.Of(l.ID.Origin).StandIn == l.ID.Origin {
		return
	}
	definitions := coord.Positions.Definitions()
	var assigned []string
	for _, g := range definitions {
		if g.Deleted || g.Scope != group.Once || !serves(l.Log, g) {
			continue
		}
		if coord.Positions.shareOf(g, l.ID).Turn.Region == coord.Config.Region {
			assigned = append(assigned, g.Name)
		}
	}
	if len(assigned) > 0 {
		l.awaitArrival(ctx, assigned)
	}
}

// awaitArrival pauses the consumers of groups until the replica has caught up.
func (l *groupLog) awaitArrival(ctx context.Context, names []string) {
	l.arrival.mu.Lock()
	defer l.arrival.mu.Unlock()
	l.arrival.latest = time.Now()
	l.arrival.began, l.arrival.goal = l.arrival.latest, 0
	held, err := l.Lookup(ctx)
	if err == nil {
		names, err = pauseConcurrently(ctx, held, names)
	}
	if err != nil {
		l.Logger.Debug("could not pause consumers while their replica catches up", "groups", len(names), "error", err)
	}
}

// resume resumes a consumer unless an arrival is in progress.
func (l *groupLog) resume(ctx context.Context, held logs.Stored, name string) error {
	l.arrival.mu.Lock()
	defer l.arrival.mu.Unlock()
	if !l.arrived() {
		return nil
	}
	return held.ResumeConsumer(ctx, name)
}

// hasArrived reports whether the arrival appears to be complete.
func (l *groupLog) hasArrived() bool {
	l.arrival.mu.Lock()
	defer l.arrival.mu.Unlock()
	return l.arrived()
}

// arrived requires mu to be held. Only the origin's last offset is reliable, because another source may still be
// catching up.
func (l *groupLog) arrived() bool {
	a := &l.arrival
	if a.began.IsZero() {
		return true
	}
	s := l.Link.Status()
	if a.goal == 0 && s.State == mirror.StateStreaming && s.Origin && s.HeadAt.After(a.began) {
		a.goal = s.Head.Last
	}
	idle := time.Since(time.Unix(0, a.newest.Load())) > arrivalGap
	caughtUp := a.goal > 0 && s.Applied >= a.goal
	if idle || caughtUp || time.Since(a.began) > arrivalTimeout {
		a.began = time.Time{}
	}
	return a.began.IsZero()
}

// arrivedSince reports whether an arrival began after t.
func (l *groupLog) arrivedSince(t time.Time) bool {
	l.arrival.mu.Lock()
	defer l.arrival.mu.Unlock()
	return l.arrival.latest.After(t)
}

// arrivals wraps the replicas that links write, to detect arriving entries.
type arrivals struct {
	*logs.Store
	log *groupLog
}

// Open implements mirror.Replicas.
func (a arrivals) Open(ctx context.Context, id geo.CommitLog) (mirror.Replica, error) {
	return a.replica(a.Store.Open(ctx, id))
}

// Create implements mirror.Replicas.
func (a arrivals) Create(ctx context.Context, id geo.CommitLog, first geo.Offset, epochs geo.Epochs) (mirror.Replica, error) {
	return a.replica(a.Store.Create(ctx, id, first, epochs))
}

func (a arrivals) replica(r mirror.Replica, err error) (mirror.Replica, error) {
	if err != nil {
		return nil, err
	}
	return arrivingLog{r, a.log}, nil
}

type arrivingLog struct {
	mirror.Replica
	log *groupLog
}

// Unwrap gives the link access to the replica's optional interfaces.
func (l arrivingLog) Unwrap() mirror.HeldLog { return l.Replica }

// Append implements mirror.Replica.
func (l arrivingLog) Append(ctx context.Context, last geo.Offset, applied func(geo.Offset)) (mirror.Appender, error) {
	a, err := l.Replica.Append(ctx, last, applied)
	if err != nil {
		return nil, err
	}
	return arrivingAppender{a, l.log}, nil
}

type arrivingAppender struct {
	mirror.Appender
	log *groupLog
}

// AppendChunks implements mirror.Appender.
func (a arrivingAppender) AppendChunks(ctx context.Context, chunks []chunk.Packed, skew time.Duration) error {
	a.log.arriving(ctx)
	return a.Appender.AppendChunks(ctx, chunks, skew)
}

// Append implements mirror.Appender.
func (a arrivingAppender) Append(ctx context.Context, entries []entry.Entry) error {
	a.log.arriving(ctx)
	return a.Appender.Append(ctx, entries)
}
