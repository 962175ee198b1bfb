package groups

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/logs"
	"geomq/mirror"
)

// The replica of a down region's log can grow again, when the region returns or a third region had more of it. Groups
// that consume it here are paused first, so that messages already processed in other logs can be skipped.

const (
	// arrivalGap is the idle time after which a new entry starts an arrival.
	arrivalGap = time.Second
	// arrivalTimeout limits how long members are paused for an arrival.
	arrivalTimeout = 10 * time.Second
)

// arrival tracks a burst of late entries in a replica.
type arrival struct {
	newest atomic.Int64 // time of the last entry, in Unix nanoseconds

	mu    sync.Mutex // guards the fields below; held while consumers are paused and resumed
	began time.Time  // zero if no arrival is in progress
	goal  geo.Offset // the origin's last offset, as reported after began
}

// arriving is called before entries are written to a replica.
func (d *groupLog) arriving(ctx context.Context) {
	now := time.Now()
	before := d.arrival.newest.Swap(now.UnixNano())
	if d.IsOwn() || d.ID.Control() || now.UnixNano()-before < int64(arrivalGap) {
		return
	}
	k := d.coord
	if table, _ := k.Regions.States(); table.Of(d.ID.Origin).StandIn == d.ID.Origin {
		return
	}
	definitions, _ := k.Positions.Definitions()
	for _, g := range definitions {
		if g.Deleted || g.Scope != group.Once || !serves(d.Log, g) {
			continue
		}
		part := g.PartOf(d.ID, k.Config.Region)
		if k.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), d.ID.Origin).Turn.Region == k.Config.Region {
			d.awaitArrival(ctx, g.Name)
		}
	}
}

// awaitArrival pauses a group's consumer until the replica has caught up.
func (d *groupLog) awaitArrival(ctx context.Context, name string) {
	d.arrival.mu.Lock()
	defer d.arrival.mu.Unlock()
	d.arrival.began, d.arrival.goal = time.Now(), 0
	held, err := d.Lookup(ctx)
	if err == nil {
		err = held.PauseConsumer(ctx, name)
	}
	if err != nil { // the consumer may not exist yet
		d.Logger.Debug("could not pause a consumer while its replica catches up", "group", name, "error", err)
	}
}

// resume resumes a consumer unless an arrival is in progress.
func (d *groupLog) resume(ctx context.Context, held logs.Stored, name string) error {
	d.arrival.mu.Lock()
	defer d.arrival.mu.Unlock()
	if !d.arrived() {
		return nil
	}
	return held.ResumeConsumer(ctx, name)
}

// hasArrived reports whether the arrival appears to be complete.
func (d *groupLog) hasArrived() bool {
	d.arrival.mu.Lock()
	defer d.arrival.mu.Unlock()
	return d.arrived()
}

// arrived requires mu to be held. Only the origin's last offset is reliable, because another source may still be
// catching up.
func (d *groupLog) arrived() bool {
	a := &d.arrival
	if a.began.IsZero() {
		return true
	}
	s := d.Link.Status()
	if a.goal == 0 && s.State == mirror.StateStreaming && s.Origin && s.HeadAt.After(a.began) {
		a.goal = s.Head.Last
	}
	idle := time.Since(time.Unix(0, a.newest.Load())) > arrivalGap
	if idle || a.goal > 0 && s.Applied >= a.goal || time.Since(a.began) > arrivalTimeout {
		a.began = time.Time{}
	}
	return a.began.IsZero()
}

// arrivedSince reports whether an arrival began after t.
func (d *groupLog) arrivedSince(t time.Time) bool {
	d.arrival.mu.Lock()
	defer d.arrival.mu.Unlock()
	return d.arrival.began.After(t)
}

// arrivals wraps the replicas that links write, to detect arriving entries.
type arrivals struct {
	*logs.Store
	log *groupLog
}

// Open implements mirror.Replicas.
func (f arrivals) Open(ctx context.Context, id geo.CommitLog) (mirror.Replica, error) {
	return f.replica(f.Store.Open(ctx, id))
}

// Create implements mirror.Replicas.
func (f arrivals) Create(ctx context.Context, id geo.CommitLog, first geo.Offset, epochs geo.Epochs) (mirror.Replica, error) {
	return f.replica(f.Store.Create(ctx, id, first, epochs))
}

func (f arrivals) replica(r mirror.Replica, err error) (mirror.Replica, error) {
	if err != nil {
		return nil, err
	}
	return arrivingLog{r, f.log}, nil
}

type arrivingLog struct {
	mirror.Replica
	log *groupLog
}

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

// Append implements mirror.Appender.
func (a arrivingAppender) Append(ctx context.Context, entries []entry.Entry, more bool) error {
	a.log.arriving(ctx)
	return a.Appender.Append(ctx, entries, more)
}
