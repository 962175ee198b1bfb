package sequence

import (
	"context"
	"fmt"
	"slices"
)

const (
	// defaultReserve is how many ranks a new segment reserves beyond those that exist.
	defaultReserve = 1 << 20
	// lostReserves bounds the reserves that a region may have used without another region, or its own successor, knowing.
	lostReserves = 16
)

// A Segment gives consecutive numbers to the ranks from FirstRank up to, but not including, EndRank. It is durable
// before its first use. The range is fixed in advance, because a broker that does not know a later segment must not
// take that segment's numbers for high ranks of this one.
type Segment struct {
	// Serial counts the segments of one region and log, from 1.
	Serial     uint64 `json:"serial"`
	Generation uint64 `json:"generation"`
	Slot       uint64 `json:"slot"`
	FirstIndex uint64 `json:"first_index"`
	FirstRank  uint64 `json:"first_rank"`
	EndRank    uint64 `json:"end_rank"`
}

func (s Segment) indexOf(rank uint64) uint64 { return s.FirstIndex + rank - s.FirstRank }
func (s Segment) number(rank uint64) uint64  { return numberAt(s.Slot, s.indexOf(rank)) }

// rankOf returns the rank of a number. It accepts the number after the segment's last, at which a client resumes.
func (s Segment) rankOf(number uint64) (rank uint64, ok bool) {
	slot, index := split(number)
	if slot != s.Slot || index < s.FirstIndex || index > s.indexOf(s.EndRank) {
		return 0, false
	}
	return s.FirstRank + index - s.FirstIndex, true
}

// newest returns the region's newest segment. Before the first has been stored, it returns one that has no ranks yet,
// so that a log has the same numbers before and after its first reader.
func (o *Order) newest() (Segment, error) {
	if stored := o.store.Segments(o.region); len(stored) > 0 {
		return stored[len(stored)-1], nil
	}
	slot, ok := chooseSlot(o.region, o.store.Regions())
	if !ok {
		return Segment{}, fmt.Errorf("%w: the names of other regions occupy all slots of %s", ErrExhausted, o.region)
	}
	return Segment{Generation: 1, Slot: slot, FirstIndex: 1, FirstRank: 1, EndRank: 1}, nil
}

// covering returns the newest segment of a generation that numbers a rank, and the first later rank for which it is
// not the newest.
func (o *Order) covering(generation, rank uint64) (s Segment, until uint64, ok bool) {
	until = maxIndex
	for _, s := range slices.Backward(o.store.Segments(o.region)) {
		switch {
		case s.Generation != generation:
		case s.FirstRank > rank:
			until = min(until, s.FirstRank)
		case rank < s.EndRank:
			return s, min(until, s.EndRank), true
		}
	}
	return Segment{}, 0, false
}

// add stores the successor of previous. If another broker has been faster, it stores nothing and returns nil.
func (o *Order) add(ctx context.Context, previous, next Segment) error {
	if next.indexOf(next.EndRank) >= maxIndex {
		return ErrExhausted
	}
	next.Serial = previous.Serial + 1
	next.Slot = previous.Slot
	return o.store.AddSegment(ctx, next)
}

// reserveThrough makes the newest segment reach well beyond a rank. That happens early, so that other regions know the
// numbers before a client presents one.
func (o *Order) reserveThrough(ctx context.Context, rank uint64) error {
	for {
		newest, err := o.newest()
		if err != nil || rank+o.reserve/2 < newest.EndRank {
			return err
		}
		longer := newest
		longer.EndRank = rank + o.reserve
		if err := o.add(ctx, newest, longer); err != nil {
			return err
		}
	}
}

// renumber gives the ranks from rank on new numbers, which are at least lowest and higher than all earlier ones.
func (o *Order) renumber(ctx context.Context, newest Segment, rank, lowest uint64) error {
	next := Segment{Generation: newest.Generation, FirstRank: rank, EndRank: newest.EndRank}
	next.FirstIndex = max(newest.indexOf(newest.EndRank)+1, firstIndexFrom(newest.Slot, lowest))
	return o.add(ctx, newest, next)
}

// startGeneration makes the region order all messages again. Segments may have been lost together with the end of the
// order, so the new numbers leave a margin. It includes the gap that the recovery has left in the order log, whose offsets
// number the generations, because that gap allows for the time in which the region was not heard from.
func (o *Order) startGeneration(ctx context.Context, newest Segment, generation uint64) error {
	next := Segment{Generation: generation, FirstRank: 1, EndRank: max(newest.EndRank, o.reserve)}
	margin := lostReserves*o.reserve + generation - newest.Generation
	next.FirstIndex = newest.indexOf(newest.EndRank) + margin
	return o.add(ctx, newest, next)
}
