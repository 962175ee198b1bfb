package mirror

import (
	"context"
	"fmt"

	"geomq/geo"
	"geomq/geo/entry"
)

// deletionIndex looks up a log's deletions by block. It reads them only when a block is missing entries, and caches
// only their numbers and the last page. Purges proceed in offset order, so that page usually covers the following
// blocks too. It is not safe for concurrent use.
type deletionIndex struct {
	held    HeldLog
	after   uint64 // all up to this number are in numbers
	numbers map[geo.Block][]uint64
	page    []geo.Deletion
}

// fill sets the digests of deleted offsets in d and returns the missing offsets that no deletion names.
func (x *deletionIndex) fill(ctx context.Context, d *BlockDigests, missing geo.Ranges) (geo.Ranges, error) {
	if len(missing) == 0 {
		return nil, nil
	}
	left, err := x.fillKnown(ctx, d, missing)
	if err != nil || len(left) == 0 {
		return left, err
	}
	// Provisional deletions are read first, because they are dropped once numbered ones have replaced them.
	provisional, err := Provisional(ctx, x.held)
	if err != nil {
		return left, err
	}
	for i := range provisional {
		if provisional[i].Block == d.block {
			setDeleted(d, &provisional[i], left)
		}
	}
	if err := x.refresh(ctx); err != nil {
		return left, err
	}
	return x.fillKnown(ctx, d, left)
}

// setDeleted sets the digests that a deletion has for missing offsets.
func setDeleted(d *BlockDigests, deletion *geo.Deletion, missing geo.Ranges) {
	for i, o := range deletion.Offsets {
		if missing.Contains(o) {
			d.Set(o, entry.Digest(deletion.Digests[i]))
			d.lost = d.lost || deletion.Lost()
		}
	}
}

func (x *deletionIndex) fillKnown(ctx context.Context, d *BlockDigests, missing geo.Ranges) (geo.Ranges, error) {
	for _, number := range x.numbers[d.block] {
		deletion, err := x.numbered(ctx, number)
		if err != nil {
			return missing, err
		}
		setDeleted(d, &deletion, missing)
	}
	var left []geo.Offset
	for _, r := range missing {
		for o := r.First; o <= r.Last; o++ {
			if _, ok := d.At(o); !ok {
				left = append(left, o)
			}
		}
	}
	return geo.RangesOf(left), nil
}

// refresh indexes the deletions recorded since the last call.
func (x *deletionIndex) refresh(ctx context.Context) error {
	for {
		if err := x.fetch(ctx, x.after); err != nil || len(x.page) == 0 {
			return err
		}
		if x.numbers == nil {
			x.numbers = make(map[geo.Block][]uint64)
		}
		for _, deletion := range x.page {
			x.numbers[deletion.Block] = append(x.numbers[deletion.Block], deletion.Number)
			x.after = deletion.Number
		}
	}
}

// fetch reads the deletions numbered higher than after. Invalid or out-of-order deletions are an error, because a wrong
// digest would invalidate the verification.
func (x *deletionIndex) fetch(ctx context.Context, after uint64) error {
	page, err := x.held.Deletions(ctx, after)
	if err != nil {
		return fmt.Errorf("read the deletions after number %d: %w", after, err)
	}
	for _, deletion := range page {
		if err := deletion.Validate(); err != nil {
			return fmt.Errorf("deletion %d: %w", deletion.Number, err)
		}
		if deletion.Number <= after {
			return fmt.Errorf("%w: record %d is out of order after record %d", geo.ErrDeletion, deletion.Number, after)
		}
		after = deletion.Number
	}
	x.page = page
	return nil
}

func (x *deletionIndex) numbered(ctx context.Context, number uint64) (geo.Deletion, error) {
	for range 2 {
		for _, deletion := range x.page {
			if deletion.Number == number {
				return deletion, nil
			}
		}
		if err := x.fetch(ctx, number-1); err != nil {
			return geo.Deletion{}, err
		}
	}
	return geo.Deletion{}, fmt.Errorf("%w: number %d is no longer recorded", geo.ErrDeletion, number)
}
