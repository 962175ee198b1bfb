package logs

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/mirror"
)

// ErrContradicts indicates that another holder's history of a log differs from the local one.
var ErrContradicts = errors.New("the holders' deletions contradict each other")

// FetchDeletions applies the deletions that a holder has and the local replica is missing, without a link. state is the
// holder's reply to a query. Like a link, it also records deletions of offsets beyond the replica's end, so that those
// entries are never stored. It returns ErrContradicts instead of deleting an entry of another history.
func (l *Log) FetchDeletions(ctx context.Context, held Stored, state mirror.HolderState) error {
	last, err := held.LastDeletion(ctx)
	if err != nil || last >= state.Deletions {
		return err
	}
	shared, orphans, err := held.sharedWith(ctx, state.Extent.Epochs)
	if err != nil {
		return err
	}
	// The last local deletion is fetched too, to compare it.
	for after := max(last, 1) - 1; after < state.Deletions; {
		page, err := l.DeletionsAfter(ctx, state.Region, after)
		if err != nil {
			return err
		}
		for _, d := range page {
			// A record that follows expired ones trims the replica through its block.
			if d.AfterExpired && orphans && d.Block.Range().Last > shared {
				return fmt.Errorf("%w: the entries after offset %d must first move to the ledger, which only a running link does", ErrContradicts, shared)
			}
			isNew, err := held.CheckDeletion(ctx, &d)
			if err == nil && isNew {
				err = held.Delete(ctx, d)
			}
			if err != nil {
				return err
			}
		}
		after = page[len(page)-1].Number
	}
	return nil
}

// TrimToOrigin removes the entries of a replica that precede the first offset of its origin's log. Orphaned entries
// stay until a link moves them to the ledger.
func (s Stored) TrimToOrigin(ctx context.Context, origin geo.Extent) error {
	shared, _, err := s.sharedWith(ctx, origin.Epochs)
	if err != nil {
		return err
	}
	own, err := s.Extent(ctx)
	if err != nil {
		return err
	}
	first := min(origin.First, shared+1)
	if first <= max(own.First, 1) {
		return nil
	}
	return s.Trim(ctx, first)
}

// sharedWith returns the last offset of the replica that also belongs to a log with the given epochs, and reports
// whether the replica has offsets after it.
func (s Stored) sharedWith(ctx context.Context, epochs geo.Epochs) (shared geo.Offset, orphans bool, err error) {
	own, err := s.Extent(ctx)
	if err != nil {
		return 0, false, err
	}
	if !epochs.Extends(own.Epochs) {
		return 0, false, fmt.Errorf("%w: the epochs are %s there and %s here", ErrContradicts, epochs.Describe(), own.Epochs.Describe())
	}
	shared = own.Last
	if len(epochs) > len(own.Epochs) {
		shared = min(shared, epochs[len(own.Epochs)].PrevEnd)
	}
	return shared, shared < own.Last, nil
}

// CheckDeletion reports whether another holder's deletion has yet to be recorded here. It returns ErrContradicts if a
// different deletion has its number, or if it names a different entry than the local one at some offset.
func (s Stored) CheckDeletion(ctx context.Context, d *geo.Deletion) (isNew bool, err error) {
	known, err := s.Deletions(ctx, d.Number-1)
	if err != nil {
		return false, err
	}
	if len(known) > 0 { // it is recorded, or has expired here
		if known[0].Number == d.Number && !sameDeletion(&known[0], d) {
			return false, fmt.Errorf("%w: number %d differs", ErrContradicts, d.Number)
		}
		return false, nil
	}
	span := geo.Range{First: d.Offsets[0], Last: d.Offsets[len(d.Offsets)-1]}
	err = EachDigest(ctx, s, span, func(e *entry.Entry, digest entry.Digest) error {
		at, named := slices.BinarySearch(d.Offsets, e.Offset)
		if named && !d.Lost() && digest != entry.Digest(d.Digests[at]) {
			return fmt.Errorf("%w: number %d removed a different entry at offset %d than the one stored here", ErrContradicts, d.Number, e.Offset)
		}
		return nil
	})
	return err == nil, err
}

func sameDeletion(a, b *geo.Deletion) bool {
	return a.Number == b.Number && a.Block == b.Block && a.At == b.At && slices.Equal(a.Offsets, b.Offsets) && slices.Equal(a.Digests, b.Digests)
}
