package mirror

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"geomq/geo"
	"geomq/geo/entry"
)

// maxSums limits the complete blocks that wait for their seals. Other blocks are verified by reading them again.
const maxSums = 1 << 14

// blockSums collects the digests of entries as they are applied, and keeps the sum of each block that it saw
// completely. It is safe for concurrent use.
type blockSums struct {
	mu      sync.Mutex
	block   geo.Block
	digests []entry.Digest // digests of the block's first offsets; nil if some were missed
	done    map[geo.Block]entry.Digest
}

// add records the digest of the entry at offset.
func (b *blockSums) add(offset geo.Offset, digest entry.Digest) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.push(offset, digest)
}

// hole records that the offsets of r, which lie between two epochs, have no entries. Only the first and last block of r
// can have seals.
func (b *blockSums) hole(r geo.Range) {
	if r.Len() == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	first, last := geo.BlockOf(r.First), geo.BlockOf(r.Last)
	b.pushHoles(r.Intersect(first.Range()), first)
	if last != first {
		b.pushHoles(r.Intersect(last.Range()), last)
	}
}

func (b *blockSums) pushHoles(r geo.Range, block geo.Block) {
	if r == block.Range() {
		b.digests = nil // never sealed
		return
	}
	for o := r.First; o <= r.Last; o++ {
		b.push(o, entry.Digest{})
	}
}

func (b *blockSums) push(offset geo.Offset, digest entry.Digest) {
	block := geo.BlockOf(offset)
	r := block.Range()
	if offset == r.First {
		b.block, b.digests = block, b.digests[:0]
		if b.digests == nil {
			b.digests = make([]entry.Digest, 0, geo.BlockSize)
		}
	}
	if b.digests == nil || b.block != block || offset != r.First+geo.Offset(len(b.digests)) {
		b.digests = nil
		return
	}
	b.digests = append(b.digests, digest)
	if offset == r.Last {
		if b.done == nil || len(b.done) >= maxSums {
			b.done = make(map[geo.Block]entry.Digest)
		}
		b.done[block] = entry.Combine(b.digests)
	}
}

// take returns the sum of a block and forgets it.
func (b *blockSums) take(block geo.Block) (sum entry.Digest, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	sum, ok = b.done[block]
	delete(b.done, block)
	return sum, ok
}

// blockCheck identifies the copy whose blocks are verified against their seals.
type blockCheck struct {
	Log  geo.CommitLog
	At   geo.Region
	Held HeldLog
	// Gaps are the offsets that an operator has accepted as lost, for this replica or for the one that it serves.
	Gaps geo.Ranges
}

// check reads one complete block and compares it with its seal. It returns nil if they match, a *BlockError if they do
// not, errUnverifiable if only part of the block is stored or its digests are known, and any other error if the check
// could not be done.
func (c blockCheck) check(ctx context.Context, seal geo.Seal) error {
	if len(c.Gaps.Intersect(seal.Block.Range())) > 0 {
		return errUnverifiable
	}
	s, err := openScan(ctx, c.Held, seal.Block.Range().First)
	if err != nil {
		return fmt.Errorf("read block %d of %s: %w", seal.Block, c.Log, err)
	}
	defer s.close()
	var d BlockDigests
	d.Begin(seal.Block)
	_, late := s.fill(ctx, &d, lastSealedOffset(seal))
	if late != nil && !errors.Is(late, errReadTimeout) {
		return c.unreadable(seal.Block, late)
	}
	return c.evaluate(ctx, &d, seal, &deletionIndex{held: c.Held}, late)
}

// unreadable classifies an error that occurred while reading block.
func (c blockCheck) unreadable(block geo.Block, err error) error {
	if errors.Is(err, entry.ErrStored) {
		return &BlockError{Log: c.Log, Block: block, At: c.At, Kind: Damaged, Err: err}
	}
	return fmt.Errorf("read block %d of %s: %w", block, c.Log, err)
}

// evaluate compares the digests of a block with its seal, after filling in those of deleted entries. late is the error
// that ended reading early, if any.
func (c blockCheck) evaluate(ctx context.Context, d *BlockDigests, seal geo.Seal, deleted *deletionIndex, late error) error {
	missing, err := deleted.fill(ctx, d, d.unseen(seal.Absent))
	if err != nil {
		return err
	}
	if len(missing) == 0 && d.sum() == entry.Digest(seal.Digest) {
		return nil
	}
	// Retention may have truncated the block before it was read.
	extent, err := c.Held.Extent(ctx)
	if err != nil {
		return fmt.Errorf("query the first offset of %s: %w", c.Log, err)
	}
	switch {
	case extent.First > seal.Block.Range().First:
		return errUnverifiable
	case len(missing) == 0 && d.lost:
		return errUnverifiable
	case len(missing) == 0:
		return &BlockError{Log: c.Log, Block: seal.Block, At: c.At, Kind: Damaged}
	case c.accepted(missing):
		return errUnverifiable
	case late != nil:
		return fmt.Errorf("offset %d of %s in %s: %w", missing[0].First, c.Log, c.At, late)
	}
	return &BlockError{Log: c.Log, Block: seal.Block, At: c.At, Kind: Missing, Missing: missing}
}

func (c blockCheck) accepted(missing geo.Ranges) bool {
	for _, r := range missing {
		if !c.Gaps.Covers(r) {
			return false
		}
	}
	return true
}
