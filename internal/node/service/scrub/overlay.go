package scrub

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"geomq/geo"
	"geomq/mirror"
)

// Patches stores the patches of one log durably.
type Patches interface {
	// Put stores a patch, replacing any earlier patch of the block.
	Put(ctx context.Context, p Patch) error
	// Get returns ErrNoPatch if the block has no patch.
	Get(ctx context.Context, block geo.Block) (Patch, error)
	// Blocks returns the blocks that have a patch, in any order.
	Blocks(ctx context.Context) ([]geo.Block, error)
	// Drop removes a block's patch, if any.
	Drop(ctx context.Context, block geo.Block) error
}

// Overlay tracks which blocks of a log have patches, and serves the log with the patches applied. It is safe for
// concurrent use.
type Overlay struct {
	patches Patches

	mu     sync.Mutex
	blocks []geo.Block // sorted; copy on write
}

// OpenOverlay lists the stored patches and returns an Overlay for them.
func OpenOverlay(ctx context.Context, patches Patches) (*Overlay, error) {
	blocks, err := patches.Blocks(ctx)
	if err != nil {
		return nil, fmt.Errorf("list patches: %w", err)
	}
	blocks = slices.Clone(blocks)
	slices.Sort(blocks)
	return &Overlay{patches: patches, blocks: slices.Compact(blocks)}, nil
}

// Blocks returns the blocks that have a patch, in ascending order. The caller must not modify the slice.
func (o *Overlay) Blocks() []geo.Block {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.blocks
}

// from returns the first patched block at or after block.
func (o *Overlay) from(block geo.Block) (geo.Block, bool) {
	blocks := o.Blocks()
	at, _ := slices.BinarySearch(blocks, block)
	if at == len(blocks) {
		return 0, false
	}
	return blocks[at], true
}

// patch returns the block's patch, or nil if it no longer has one.
func (o *Overlay) patch(ctx context.Context, block geo.Block) (*Patch, error) {
	p, err := o.patches.Get(ctx, block)
	switch {
	case errors.Is(err, ErrNoPatch):
		o.setPatched(block, false)
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read the patch of block %d: %w", block, err)
	case p.Block != block:
		return nil, fmt.Errorf("%w: the patch of block %d belongs to block %d", ErrPatch, block, p.Block)
	}
	if err := p.check(); err != nil {
		return nil, err
	}
	return &p, nil
}

func (o *Overlay) put(ctx context.Context, p Patch) error {
	if err := o.patches.Put(ctx, p); err != nil {
		return fmt.Errorf("store the patch of block %d: %w", p.Block, err)
	}
	o.setPatched(p.Block, true)
	return nil
}

func (o *Overlay) drop(ctx context.Context, block geo.Block) error {
	if err := o.patches.Drop(ctx, block); err != nil {
		return fmt.Errorf("drop the patch of block %d: %w", block, err)
	}
	o.setPatched(block, false)
	return nil
}

func (o *Overlay) setPatched(block geo.Block, patched bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	at, found := slices.BinarySearch(o.blocks, block)
	switch {
	case patched && !found:
		o.blocks = slices.Insert(slices.Clone(o.blocks), at, block)
	case !patched && found:
		o.blocks = slices.Delete(slices.Clone(o.blocks), at, at+1)
	}
}

// Serve returns held with the patches applied. Sources read it through mirror.Prove.
func (o *Overlay) Serve(held mirror.HeldLog) mirror.HeldLog { return servedLog{held, o} }

type servedLog struct {
	mirror.HeldLog
	overlay *Overlay
}

// Unwrap returns the log without the patches.
func (l servedLog) Unwrap() mirror.HeldLog { return l.HeldLog }

// Read implements mirror.HeldLog.
func (l servedLog) Read(ctx context.Context, from geo.Offset) (mirror.Reader, error) {
	extent, err := l.Extent(ctx)
	if err != nil {
		return nil, err
	}
	r := &patchedReader{held: l.HeldLog, overlay: l.overlay}
	if r.reader, err = l.HeldLog.Read(ctx, from); err != nil {
		return nil, err
	}
	r.readPos, r.next = from, max(from, extent.First, 1)
	return r, nil
}
