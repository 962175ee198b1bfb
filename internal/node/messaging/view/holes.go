package view

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// holeCache has the holes of one view that are known not to be losses.
type holeCache struct {
	mu        sync.Mutex // guards the fields below
	created   time.Time  // identifies the stream, because a rebuilt view has other holes
	explained geo.Ranges
}

// inspection distinguishes the pruned entries and skipped offsets of this broker's copy of a view from lost entries.
type inspection struct {
	view    logs.Stored
	files   *logstore.Copy
	cache   *holeCache
	created time.Time
	sources map[geo.CommitLog]absences

	accepted geo.Ranges // earlier losses, whose entries have been restored
	losses   []loss
}

// loss is a hole whose entries came from the offsets between two merge positions. A nil position is no limit.
type loss struct {
	offsets        geo.Range
	after, through Vector
}

// absences has the offsets that a log has no entry at, for a recorded reason.
type absences struct{ removed, skipped geo.Ranges }

func (m *Manager) newInspection(ctx context.Context, id geo.CommitLog) (*inspection, error) {
	cache, _ := m.holes.LoadOrStore(id, &holeCache{})
	in := &inspection{cache: cache.(*holeCache), sources: map[geo.CommitLog]absences{}}
	var err error
	if in.view, err = m.Store.Lookup(ctx, id); err != nil {
		return nil, err
	}
	if in.files, err = m.Broker.Store().Copy(id); err != nil {
		return nil, err
	}
	if in.created, err = in.view.Created(ctx); err != nil {
		return nil, err
	}
	in.accepted, err = in.view.Gaps(ctx)
	return in, err
}

// Explained returns the holes in this broker's copy of a view that its consumers may pass. If there are too many to examine before ctx
// ends, the next call continues.
func (m *Manager) Explained(ctx context.Context, id geo.CommitLog) (geo.Ranges, error) {
	in, err := m.newInspection(ctx, id)
	if err != nil {
		return nil, err
	}
	_ = in.run(ctx) // consumers wait at the remaining holes, and the builder reports the cause
	return in.explain(nil), nil
}

// explain adds holes to the cache, and returns all that are explained.
func (in *inspection) explain(holes geo.Ranges) geo.Ranges {
	retained := geo.Range{First: in.files.Range().First, Last: math.MaxInt64}
	c := in.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.created.Equal(in.created) {
		c.created = in.created
		c.explained = nil
	}
	if added := geo.Minus(geo.Union(holes, in.accepted), c.explained); len(added) > 0 {
		c.explained = geo.Union(c.explained, added).Intersect(retained)
	}
	return c.explained
}

// run examines the holes that are not in the cache. It reads the entries on both sides of them, in one pass where they are close.
func (in *inspection) run(ctx context.Context) error {
	missing, err := in.files.Missing()
	if err != nil {
		return err
	}
	known := in.explain(nil)
	var open, around, found geo.Ranges
	for _, hole := range missing {
		if !known.Covers(hole) {
			open = append(open, hole)
			around = append(around, geo.Range{First: max(hole.First-1, 1), Last: hole.Last + scanLimit})
		}
	}
	defer func() { in.explain(found) }()
	extent := in.files.Range()
	var before []byte // the vector of the entry before next, if that has been read
	examine := func(hole geo.Range, through func() (Vector, error)) error {
		// If a neighbour is corrupt or has just been pruned, the next inspection finds a larger hole.
		if hole.Len() == 0 || !open.Covers(hole) || (len(before) == 0 && hole.First > extent.First) {
			return nil
		}
		explained, err := in.examine(ctx, hole, string(before), through)
		if explained {
			found = append(found, hole)
		}
		return err
	}
	for _, r := range geo.Union(around) {
		r = r.Intersect(extent)
		next := r.First
		before = before[:0]
		for e, err := range logs.Entries(ctx, in.view, r) {
			if err == nil {
				err = examine(geo.Range{First: next, Last: e.Offset - 1}, func() (Vector, error) { return vectorBefore(e) })
			}
			if err != nil {
				return err
			}
			next = e.Offset + 1
			before = append(before[:0], entry.Value(e.Header, Header)...)
		}
		if r.Last == extent.Last {
			return examine(geo.Range{First: next, Last: r.Last}, func() (Vector, error) { return in.endVector(ctx, next) })
		}
	}
	return nil
}

// vectorBefore returns the merge position just before an entry was merged.
func vectorBefore(e *entry.Entry) (Vector, error) {
	v, log, err := of(e)
	if err == nil {
		v[log] = At{Epoch: v[log].Epoch, Offset: v[log].Offset - 1}
	}
	return v, err
}

// endVector returns the merge position of the view's last pruned entry if that was at or after an offset, or else nil.
func (in *inspection) endVector(ctx context.Context, from geo.Offset) (Vector, error) {
	text, err := in.view.Merged(ctx)
	if err != nil {
		return nil, err
	}
	p, err := parsePosition(text)
	if p.offset < from {
		return nil, err
	}
	return p.vector, err
}

// examine reports whether a hole is explained, and otherwise adds it to the losses. before is the vector of the preceding entry.
//
// Apart from skipped offsets, a hole of n offsets is explained if the logs have removed at least n entries between the merge
// positions on its sides. The logs' remaining entries there were duplicates. An entry that was removed before it could be merged
// would hide a loss from that count, so in a copy that is known to be corrupt, no entry may remain.
func (in *inspection) examine(ctx context.Context, hole geo.Range, before string, next func() (Vector, error)) (bool, error) {
	if before == "" { // pruning the oldest entries leaves no hole
		through, err := next()
		in.losses = append(in.losses, loss{offsets: hole, through: through})
		return false, err
	}
	n := in.accepted.Without(hole).Len() % skipMargin
	if n == 0 {
		return true, nil
	}
	after, _, err := ParseVector(before)
	if err != nil {
		return false, err
	}
	through, err := next()
	if err != nil {
		return false, err
	}
	var removed, remaining uint64
	for log, at := range through {
		absent, err := in.absences(ctx, log)
		if err != nil {
			return false, err
		}
		for _, r := range absent.skipped.Without(geo.Range{First: after[log].Offset + 1, Last: at.Offset}) {
			gone := absent.removed.Intersect(r).Len()
			removed += gone
			remaining += r.Len() - gone
		}
	}
	switch {
	case removed >= n && (remaining == 0 || len(in.files.Damaged().Intersect(hole)) == 0):
		return true, nil
	case hole.Len() >= skipMargin: // merge positions may go backwards within the hole
		in.losses = append(in.losses, loss{offsets: hole})
	default:
		in.losses = append(in.losses, loss{offsets: hole, after: after, through: through})
	}
	return false, nil
}

func (in *inspection) absences(ctx context.Context, log geo.CommitLog) (absences, error) {
	if known, ok := in.sources[log]; ok {
		return known, nil
	}
	held, err := in.view.Store.Lookup(ctx, log)
	if errors.Is(err, mirror.ErrNoLog) { // restore decides whether to wait for it
		return absences{}, nil
	}
	if err != nil {
		return absences{}, err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return absences{}, err
	}
	removed, err := held.Explained(ctx, nil)
	if err != nil {
		return absences{}, err
	}
	in.sources[log] = absences{removed: removed.Add(geo.Range{First: 1, Last: max(extent.First, 1) - 1}), skipped: extent.Epochs.Skipped()}
	return in.sources[log], nil
}

// inspect finds the view's losses.
func (m *Manager) inspect(ctx context.Context, id geo.CommitLog) (*inspection, error) {
	in, err := m.newInspection(ctx, id)
	if err != nil {
		return nil, err
	}
	in.files.AwaitPeers(ctx) // the other brokers restore entries at their own offsets
	if err := in.run(ctx); err != nil {
		return in, err
	}
	return in, in.settle(ctx, in.explain(nil)) // a damaged chunk may have had only holes
}

// settle records that some holes need no repair.
func (in *inspection) settle(ctx context.Context, holes geo.Ranges) error {
	return in.view.Store.Broker.Store().Discard(ctx, in.files.ID, geo.Common(in.files.Damaged(), holes))
}
