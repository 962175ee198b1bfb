package sequence

import (
	"context"
	"errors"

	"geomq/geo"
)

// Store provides the order logs and the segments of one log, as far as they have been replicated to this broker.
type Store interface {
	// Regions returns the regions of the deployment, and the former ones.
	Regions() []geo.Region
	// Segments returns the known segments of a region by ascending serial. Old ones may be missing.
	Segments(geo.Region) []Segment
	// RefreshSegments blocks until Segments includes those that the other brokers of this region have added.
	RefreshSegments(context.Context) error
	// AddSegment durably stores a segment of this region, unless its serial is taken. Afterwards Segments includes
	// that serial or a later one.
	AddSegment(context.Context, Segment) error

	// Extent returns the first and last offset of a region's order log. A log that does not exist is empty. Last may
	// be outdated, except after ErrConflict. If records may have been lost, there is none at Last.
	Extent(context.Context, geo.Region) (geo.Range, error)
	// Record returns the first record of a region's order log at or after an offset.
	Record(context.Context, geo.Region, geo.Offset) (r Record, ok bool, err error)
	// AwaitOpen blocks until this region's order log has been recovered and may be written.
	AwaitOpen(context.Context) error
	// Append adds a record to this region's order log at r.Offset, or returns ErrConflict.
	Append(ctx context.Context, r Record) error
}

// Order maintains a region's order of one log, and reads the orders of the other regions.
type Order struct {
	region  geo.Region
	store   Store
	reserve uint64
	// extending has an element while this broker extends the order. Concurrent extensions would be safe, but wasted.
	extending chan struct{}
}

// NewOrder returns the Order of a region.
func NewOrder(region geo.Region, store Store) *Order {
	return &Order{region: region, store: store, reserve: defaultReserve, extending: make(chan struct{}, 1)}
}

// tail is the end of this region's order.
type tail struct {
	generation uint64
	// records are the offsets of the order log. end is the position after the generation's last record.
	records geo.Range
	end     Position
}

// readTail returns the end of the order. If it cannot be continued, readTail starts a new generation.
func (o *Order) readTail(ctx context.Context) (tail, error) {
	if err := o.Prepare(ctx); err != nil {
		return tail{}, err
	}
	refreshed := false
	for {
		newest, err := o.newest()
		if err != nil {
			return tail{}, err
		}
		records, err := o.store.Extent(ctx, o.region)
		if err != nil {
			return tail{}, err
		}
		last, found, err := o.lastRecord(ctx, o.region, records)
		if err != nil {
			return tail{}, err
		}
		t := tail{generation: newest.Generation, records: records, end: Position{}}
		switch {
		case found && last.Generation == newest.Generation:
			t.end = last.End()
			return t, nil
		case newest.Generation > uint64(records.Last), found && last.Generation < newest.Generation:
			return t, nil // the generation has no records yet
		case !refreshed:
			// Another broker may have started a generation already.
			refreshed = true
			err = o.store.RefreshSegments(ctx)
		default:
			// The last records were lost or have expired, or their segments were lost. Their ranks may have been issued,
			// so these must not be given to other messages.
			err = o.startGeneration(ctx, newest, max(uint64(records.Last), last.Generation)+1)
		}
		if err != nil {
			return tail{}, err
		}
	}
}

// lastRecord returns the record at the last of these offsets of a region's order log.
func (o *Order) lastRecord(ctx context.Context, region geo.Region, records geo.Range) (r Record, ok bool, err error) {
	if records.Last == 0 {
		return Record{}, false, nil
	}
	r, ok, err = o.store.Record(ctx, region, records.Last)
	if !ok || r.Offset != records.Last {
		return Record{}, false, err
	}
	return r, true, err
}

// Prepare blocks until the order can be extended. The first call for a log stores its first segment, which makes all
// regions create their order logs.
func (o *Order) Prepare(ctx context.Context) error {
	if err := o.reserveThrough(ctx, 0); err != nil {
		return err
	}
	return o.store.AwaitOpen(ctx)
}

// Abandon starts a new generation, unless a later one than generation exists. Call it if an order has messages that
// the region no longer has but may get again, because readers could neither wait for them nor pass them.
func (o *Order) Abandon(ctx context.Context, generation uint64) error {
	t, err := o.readTail(ctx)
	if err != nil {
		return err
	}
	newest, err := o.newest()
	if err != nil || newest.Generation != generation {
		return err
	}
	return o.startGeneration(ctx, newest, max(uint64(t.records.Last), generation)+1)
}

// A goal says how far an order is to be extended. The extension starts only if needed is false for the order's end,
// and then continues until wanted is true, or until needed is true and the work exceeds Messages.ExactLimit.
type goal struct {
	needed, wanted func(end Position) bool
}

// extend orders further messages until the goal is reached or none is left. It returns the new end of the order.
func (o *Order) extend(ctx context.Context, messages Messages, g goal) (tail, error) {
	t, err := o.readTail(ctx)
	if err != nil || g.needed(t.end) {
		return t, err
	}
	select {
	case o.extending <- struct{}{}:
	default:
		// Another reader is extending the order, probably by the same messages.
		select {
		case o.extending <- struct{}{}:
		case <-ctx.Done():
			return t, context.Cause(ctx)
		}
		t, err = o.readTail(ctx)
	}
	defer func() { <-o.extending }()

	m := merger{messages: messages, goal: g}
	for err == nil && !m.done(t.end) {
		r := Record{Offset: t.records.Last + 1, Generation: t.generation, From: t.end}
		r.Runs, err = m.merge(ctx, t.end)
		if err != nil || len(r.Runs) == 0 {
			break
		}
		err = o.store.Append(ctx, r)
		switch {
		case err == nil:
			t.records.Last = r.Offset
			t.end = r.End()
		case errors.Is(err, ErrConflict):
			t, err = o.readTail(ctx)
		}
	}
	return t, err
}

// search returns the first record of a region's order log for which match is true. It must be true for all later
// ones too. If near is not 0, the result is probably at or just after that offset.
func (o *Order) search(ctx context.Context, region geo.Region, within geo.Range, near geo.Offset, match func(Record) bool) (first Record, ok bool, err error) {
	low, high := max(within.First, 1), within.Last
	guesses := []geo.Offset{near - 1, near, near + 1}
	for low <= high {
		probe := low + (high-low)/2
		if near > 0 && len(guesses) > 0 {
			probe = min(max(guesses[0], low), high)
			guesses = guesses[1:]
		}
		r, found, err := o.store.Record(ctx, region, probe)
		switch {
		case err != nil:
			return Record{}, false, err
		case !found:
			high = probe - 1
		case match(r):
			first = r
			ok = true
			high = probe - 1
		default:
			low = r.Offset + 1
		}
	}
	return first, ok, nil
}
