package logs

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/wan"
	"geomq/mirror"
)

// Now returns the Moment after everything that has been published so far. A replica may be missing any number of those
// entries, so Now asks the origins for their ends. An origin that is silent, is recovering, or does not answer in
// time gets a Floor that is not exact; Locate resolves it later.
func Now(ctx context.Context, on []*Log, silent []geo.Region) geo.Moment {
	m := geo.MomentAt(time.Now().Add(-geo.ClockTolerance))
	floors := make([]geo.Floor, len(on))
	var asking sync.WaitGroup
	for i, l := range on {
		asking.Go(func() {
			end, exact := l.end(ctx, silent)
			floors[i].Offset = end
			if !exact {
				floors[i].Since = m.Since
			}
		})
	}
	asking.Wait()
	for i, l := range on {
		m.Floors[l.ID.Stream()] = floors[i]
	}
	return m
}

// end returns the origin's last offset, or else a lower bound for it.
func (l *Log) end(ctx context.Context, silent []geo.Region) (last geo.Offset, exact bool) {
	open := l.IsOrigin() && l.Opened()
	local, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	_, extent, err := l.localExtent(local)
	if l.IsOrigin() || l.NoOrigin() || slices.Contains(silent, l.ID.Origin) {
		return extent.Last, open && err == nil
	}
	remote, cancel := wan.WithTimeout(ctx, QueryTimeout, l.Querier, l.ID.Origin)
	defer cancel()
	origin, _, err := mirror.QueryHolder(remote, l.Querier, l.ID.Origin, l.ID, l.Region)
	if err != nil || !origin.Ready {
		return extent.Last, false
	}
	return origin.Extent.Last, true
}

// localExtent returns the local copy and its extent, which is zero if there is no copy yet.
func (l *Log) localExtent(ctx context.Context) (Stored, geo.Extent, error) {
	held, err := l.Lookup(ctx)
	if errors.Is(err, mirror.ErrNoLog) {
		return held, geo.Extent{}, nil
	}
	if err != nil {
		return held, geo.Extent{}, err
	}
	extent, err := held.Extent(ctx)
	return held, extent, err
}

// At returns the Moment before the first entry that each origin stored at t or later. It is Now if t is in the future.
// older, which may be nil, has offsets that are known to precede t, and shortens the search.
func At(ctx context.Context, on []*Log, silent []geo.Region, t time.Time, older map[geo.CommitLog]geo.Offset) (geo.Moment, error) {
	asked := time.Now()
	if t.After(asked) {
		return Now(ctx, on, silent), nil
	}
	m := geo.MomentAt(t)
	var unresolved []*Log
	for _, l := range on {
		floor, err := l.Locate(ctx, geo.Floor{Offset: older[l.ID], Since: m.Since}, asked)
		if err != nil {
			return m, err
		}
		m.Floors[l.ID.Stream()] = floor
		if !floor.Exact() {
			unresolved = append(unresolved, l)
		}
	}
	// These replicas have only older entries. If the origin has no more, its next entry is the first after t.
	for stream, end := range Now(ctx, unresolved, silent).Floors {
		if end.Exact() && end.Offset <= m.Floors[stream].Offset {
			m.Floors[stream] = end
		}
	}
	return m, nil
}

// Locate advances a floor over the local entries that are older than floor.Since. The result is exact once there is a
// newer entry, or once the local copy has everything that the origin had at some time after requested. requested is any
// time on this node's clock after the start was requested, so that a wrong clock elsewhere cannot prolong the skipping.
func (l *Log) Locate(ctx context.Context, floor geo.Floor, requested time.Time) (geo.Floor, error) {
	if floor.Exact() {
		return floor, nil
	}
	originEnd, known := l.originEndAfter(requested)
	held, extent, err := l.localExtent(ctx)
	if err != nil {
		return floor, err
	}
	if extent.Entries > 0 && extent.Last > floor.Offset {
		if floor, err = search(ctx, held, extent, floor); err != nil {
			return floor, err
		}
	}
	if known && extent.Last >= originEnd {
		floor.Since = 0
	}
	return floor, nil
}

// search advances a floor over the older entries in extent. The result is exact if a newer entry follows them.
func search(ctx context.Context, held Stored, extent geo.Extent, floor geo.Floor) (geo.Floor, error) {
	since := time.Unix(0, floor.Since)
	extent.First = max(extent.First, floor.Offset+1)
	next, when, err := FirstFrom(ctx, held, extent.Range())
	if err != nil {
		return floor, err
	}
	if next <= extent.Last && !when.Before(since) { // entries that have expired before it may have been new, too
		return geo.Floor{Offset: floor.Offset}, nil
	}
	older, err := Before(ctx, held, extent, since)
	if err != nil {
		return floor, err
	}
	if older < extent.Last {
		next, _, err = FirstFrom(ctx, held, geo.Range{First: older + 1, Last: extent.Last})
		if err != nil {
			return floor, err
		}
		if next <= extent.Last {
			return geo.Floor{Offset: older}, nil
		}
	}
	return geo.Floor{Offset: extent.Last, Since: floor.Since}, nil // any offsets after older are holes
}

// originEndAfter returns an offset that the local copy must reach to have everything that was published until t.
func (l *Log) originEndAfter(t time.Time) (end geo.Offset, known bool) {
	if l.IsOrigin() {
		return 0, l.Opened()
	}
	end, at, ok := l.Link.Ended()
	return end, ok && at.After(t) && !l.Link.OriginRecovering()
}
