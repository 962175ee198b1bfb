package mirror

import (
	"context"
	"errors"

	"geomq/geo"
	"geomq/geo/entry"
)

// BlockReader reads sealed blocks of a log sequentially and verifies them against their seals. It is not safe for
// concurrent use.
type BlockReader struct {
	check   blockCheck
	scan    scan
	deleted deletionIndex
}

// NewBlockReader returns a BlockReader; it opens the log with the first Check.
func NewBlockReader(cfg ProveConfig) *BlockReader {
	return &BlockReader{
		check:   blockCheck(cfg),
		scan:    scan{held: cfg.Held},
		deleted: deletionIndex{held: cfg.Held},
	}
}

// Check reads the block of seal, stores the digests of its entries and recorded deletions in d, and returns the size of
// the entries. whole is false if part of the block was removed by retention or lost, so that it cannot be verified. The error is a
// *BlockError if the block does not match its seal; any other error prevented the check. Consecutive blocks share one
// Reader.
//
// An entry that does not arrive within a few seconds, after one retry, counts as missing. On a broker that slow, an
// intact block is reported as incomplete.
func (r *BlockReader) Check(ctx context.Context, seal geo.Seal, d *BlockDigests) (bytes int, whole bool, err error) {
	bytes, unreadable, err := r.read(ctx, seal, d)
	if errors.Is(err, errReadTimeout) && ctx.Err() == nil {
		r.Close()
		if bytes, unreadable, err = r.read(ctx, seal, d); errors.Is(err, errReadTimeout) {
			r.Close()
			err = nil
		}
	}
	if err != nil {
		r.Close()
		return bytes, false, err
	}
	err = r.Compare(ctx, seal, d)
	if errors.Is(err, errUnverifiable) {
		return bytes, false, nil
	}
	var block *BlockError
	if unreadable != nil && errors.As(err, &block) {
		block.Kind = Damaged
		block.Missing = nil
		block.Err = unreadable
	}
	return bytes, err == nil || block != nil, err
}

// Compare compares d, the digests of a block from any source, with the block's seal, after filling in those of recorded
// deletions. It returns a *BlockError if they differ.
func (r *BlockReader) Compare(ctx context.Context, seal geo.Seal, d *BlockDigests) error {
	return r.check.evaluate(ctx, d, seal, &r.deleted, nil)
}

// read computes the digests of the seal's block. unreadable is the error for an entry that could not be decoded.
func (r *BlockReader) read(ctx context.Context, seal geo.Seal, d *BlockDigests) (bytes int, unreadable, err error) {
	first, due := seal.Block.Range().First, lastSealedOffset(seal)
	d.Begin(seal.Block)
	if r.scan.reader == nil || r.scan.next != first {
		if err := r.scan.reopen(ctx, first); err != nil {
			return 0, nil, err
		}
	}
	for {
		n, err := r.scan.fill(ctx, d, due)
		bytes += n
		if !errors.Is(err, entry.ErrStored) || r.scan.next >= due {
			if errors.Is(err, entry.ErrStored) {
				unreadable, err = err, nil
				r.Close()
			}
			return bytes, unreadable, err
		}
		unreadable = err // later entries may be intact
		if err := r.scan.reopen(ctx, r.scan.next+1); err != nil {
			return bytes, unreadable, err
		}
	}
}

// Close closes the Reader that Check opened. The next Check reopens it.
func (r *BlockReader) Close() { r.scan.close() }

// Due returns the range from a sealed block's first offset to its last entry according to the seal. It is empty if the
// block has no entries.
func Due(seal geo.Seal) geo.Range {
	return geo.Range{First: seal.Block.Range().First, Last: lastSealedOffset(seal)}
}
