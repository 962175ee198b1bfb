package sequence

import (
	"context"
	"slices"

	"geomq/geo"
)

// A Place is what a sequence number identifies.
type Place struct {
	// Before is a position that every reader had passed when it received the previous number. If the order is not
	// known exactly, it is an earlier one.
	Before Position
	// Part and Offset identify the message with the number. Offset is 0 if that is unknown.
	Part   geo.CommitLog
	Offset geo.Offset
	// Lagging is the region whose order has not been replicated as far as the number, or "".
	Lagging geo.Region
}

// Resolve returns the place of a number of any region, which must be at least Base. With ErrNotIssued it also returns
// the region whose segments may be lagging.
func (o *Order) Resolve(ctx context.Context, messages Messages, number uint64) (Place, error) {
	region, ok := o.owner(number)
	if !ok {
		return Place{}, ErrNotIssued
	}
	ends, err := messages.Ends(ctx)
	if err != nil {
		return Place{}, err
	}
	if region == o.region {
		return o.resolveOwn(ctx, messages, number, ends.Sum())
	}
	segments := o.store.Segments(region)
	if s, rank, ok := find(segments, number); ok {
		return o.locate(ctx, region, s.Generation, rank)
	}
	// During a partition, the other region may have renumbered its order above this region's numbers.
	known := max(endIndex(segments), endIndex(o.store.Segments(o.region)))
	_, index := split(number)
	switch {
	case index <= endIndex(segments): // its segment has been forgotten
		return Place{Before: Position{}}, nil
	case index <= known+ends.Sum()+2*lostReserves*o.reserve:
		return Place{Before: Position{}, Lagging: region}, nil
	}
	return Place{Lagging: region}, ErrNotIssued
}

// endIndex returns the index after the last one that a region's segments reserve.
func endIndex(segments []Segment) uint64 {
	if len(segments) == 0 {
		return 0
	}
	newest := segments[len(segments)-1]
	return newest.indexOf(newest.EndRank)
}

// owner returns the region that uses the slot of a number.
func (o *Order) owner(number uint64) (geo.Region, bool) {
	slot, _ := split(number)
	regions := o.store.Regions()
	for _, region := range regions {
		if slices.ContainsFunc(o.store.Segments(region), func(s Segment) bool { return s.Slot == slot }) {
			return region, true
		}
	}
	for _, region := range regions {
		if slices.Contains(slotCandidates(region), slot) {
			return region, true
		}
	}
	return "", false
}

// find returns the segment that has a number, and the number's rank.
func find(segments []Segment, number uint64) (s Segment, rank uint64, ok bool) {
	for _, s := range slices.Backward(segments) {
		if rank, ok := s.rankOf(number); ok {
			return s, rank, true
		}
	}
	return Segment{}, 0, false
}

// resolveOwn resolves a number of this region. Bounds reports numbers for ranks that have not been ordered or reserved
// yet, up to the sum of the parts' ends, so it may have to do both.
func (o *Order) resolveOwn(ctx context.Context, messages Messages, number, ends uint64) (Place, error) {
	if _, _, ok := find(o.store.Segments(o.region), number); !ok {
		if err := o.store.RefreshSegments(ctx); err != nil {
			return Place{}, err
		}
	}
	t, err := o.readTail(ctx)
	if err != nil {
		return Place{}, err
	}
	if err := o.reserveThrough(ctx, max(ends, t.end.Sum())); err != nil {
		return Place{}, err
	}
	segments := o.store.Segments(o.region)
	s, rank, ok := find(segments, number)
	if !ok {
		if _, index := split(number); index > endIndex(segments) {
			return Place{}, ErrNotIssued
		}
		return Place{Before: Position{}}, nil // its segment has been forgotten or lost
	}
	if s.Generation == t.generation {
		reached := func(end Position) bool { return end.Sum() >= rank }
		// If the generation ends meanwhile, the next one is extended in vain.
		if _, err := o.extend(ctx, messages, goal{needed: reached, wanted: reached}); err != nil {
			return Place{}, err
		}
	}
	place, err := o.locate(ctx, o.region, s.Generation, rank)
	place.Lagging = ""
	return place, err
}

// locate returns the place of a rank in the order of a region.
func (o *Order) locate(ctx context.Context, region geo.Region, generation, rank uint64) (Place, error) {
	records, err := o.store.Extent(ctx, region)
	if err != nil {
		return Place{}, err
	}
	// The search visits the last record for which the condition is false.
	var previous Record
	r, ok, err := o.search(ctx, region, records, 0, func(r Record) bool {
		if r.Generation > generation || (r.Generation == generation && r.End().Sum() >= rank) {
			return true
		}
		previous = r
		return false
	})
	if err != nil {
		return Place{}, err
	}
	if ok && r.Generation == generation && r.From.Sum() < rank {
		after, part := r.at(rank)
		place := Place{Before: after, Part: part, Offset: after[part]}
		place.Before[part]--
		return place, nil
	}
	place := Place{Before: Position{}}
	if previous.Generation == generation {
		place.Before = previous.End()
	}
	if !ok && place.Before.Sum() < rank-1 {
		place.Lagging = region
	}
	return place, nil
}

// Bounds returns the numbers of a log's oldest message and of its end, given the first and last offset of each part.
// It writes nothing. If the oldest message has no number, first is 1.
func (o *Order) Bounds(ctx context.Context, parts map[geo.CommitLog]geo.Range) (first, last uint64, err error) {
	newest, err := o.newest()
	if err != nil {
		return 0, 0, err
	}
	records, err := o.store.Extent(ctx, o.region)
	if err != nil {
		return 0, 0, err
	}
	r, ok, err := o.lastRecord(ctx, o.region, records)
	if err != nil {
		return 0, 0, err
	}
	ordered := Position{}
	if ok && r.Generation == newest.Generation {
		ordered = r.End()
	}
	end := ordered.Clone()
	removed := ordered.Clone()
	oldest := Position{}
	for part, offsets := range parts {
		end.Advance(part, offsets.Last)
		removed.Advance(part, max(offsets.First, 1)-1)
		if offsets.Last > 0 && offsets.First <= offsets.Last {
			oldest[part] = offsets.First
		}
	}
	if end.Sum() == 0 {
		return 0, 0, nil
	}
	var firstRank uint64
	switch lost := !ok && newest.Generation <= uint64(records.Last); {
	case lost && len(oldest) > 0: // the generation has ended, and the next has no numbers yet
	case ordered.reachesAny(oldest):
		firstRank, err = o.firstRankOf(ctx, newest.Generation, records, oldest)
	default:
		firstRank = removed.Sum() + 1 // an extension starts with the offsets that have no message
	}
	return o.peekNumber(newest, firstRank), o.peekNumber(newest, end.Sum()), err
}

// firstRankOf returns the lowest rank of some messages, or 0 if its record has expired.
func (o *Order) firstRankOf(ctx context.Context, generation uint64, records geo.Range, messages Position) (uint64, error) {
	r, ok, err := o.search(ctx, o.region, records, records.First, func(r Record) bool {
		return r.Generation > generation || (r.Generation == generation && r.End().reachesAny(messages))
	})
	if err != nil || !ok || r.Generation != generation || r.From.reachesAny(messages) {
		return 0, err
	}
	position := r.From.Clone()
	for _, run := range r.Runs {
		offset, wanted := messages[run.Part]
		if wanted && offset <= position[run.Part]+geo.Offset(run.Count) {
			position[run.Part] = offset
			break
		}
		position[run.Part] += geo.Offset(run.Count)
	}
	return position.Sum(), nil
}

// peekNumber returns the number that a new reader would receive for a rank, or 1 if it would need a new segment.
func (o *Order) peekNumber(newest Segment, rank uint64) uint64 {
	if rank >= newest.FirstRank {
		return newest.number(rank)
	}
	if s, _, ok := o.covering(newest.Generation, rank); ok {
		return s.number(rank)
	}
	return 1
}
