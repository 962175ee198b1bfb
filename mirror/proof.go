package mirror

import (
	"context"
	"errors"
	"fmt"

	"geomq/geo"
	"geomq/geo/entry"
)

// ProveConfig configures Prove.
type ProveConfig struct {
	Log  geo.CommitLog
	At   geo.Region // the region of Held, for error messages
	Held HeldLog
	// Gaps are offsets that the reader accepts as lost. A block that is missing only these passes unverified; one that
	// is missing others fails verification.
	Gaps geo.Ranges
}

// Prove returns a verifying Reader that starts at the first existing offset at or after from. It returns the entries of
// a sealed block only after the whole block has matched its seal. On a mismatch, Next returns a *BlockError with the
// block and holder, and keeps returning it. Blocks that have no seal (yet), or that retention has partly removed, pass
// unverified.
//
// It computes one digest per entry, or two in blocks over 8 MiB, and buffers at most one block. If from is inside a
// sealed block, it reads from the start of that block.
func Prove(ctx context.Context, cfg ProveConfig, from geo.Offset) (Reader, error) {
	from = max(from, 1)
	extent, err := cfg.Held.Extent(ctx)
	if err != nil {
		return nil, fmt.Errorf("query the first offset of %s: %w", cfg.Log, err)
	}
	p := &provingReader{
		blockCheck: blockCheck(cfg),
		from:       from, start: from, deleted: deletionIndex{held: cfg.Held}, seals: sealCache{held: cfg.Held},
	}
	if block := geo.BlockOf(from); extent.First <= block.Range().First && block.Range().Last <= extent.Last {
		_, sealed, err := p.seals.of(ctx, block)
		if err != nil {
			return nil, err
		}
		if sealed {
			p.start = block.Range().First
		}
	}
	if err := p.reopen(ctx, p.start); err != nil {
		return nil, err
	}
	p.start = max(p.start, extent.First)
	return p, nil
}

// provingReader reads a log in pieces; a piece is the entries of one block within one batch. A piece is consumed only
// after it was processed, so it is retried after a context error.
type provingReader struct {
	blockCheck
	from, start geo.Offset // first offset to return; first offset read, or retained when reading started
	reader      Reader
	batch       []entry.Entry  // read but not yet processed
	next        geo.Offset     // all earlier offsets have been processed
	sums        []entry.Digest // scratch
	deleted     deletionIndex
	seals       sealCache

	blockMode blockMode
	inside    bool         // digests.block is valid
	digests   BlockDigests // unused in mode passing
	seal      geo.Seal
	due       geo.Offset // last offset with an entry according to the seal
	held      blockBuffer

	ready [2][]entry.Entry // entries to return
	err   error            // sticky
}

// blockMode is how the entries of the current block are handled.
type blockMode int

const (
	passing   blockMode = iota // cannot be verified
	proving                    // buffered until verified
	proved                     // verified; no more entries may follow
	replaying                  // verified, but too large to buffer and therefore read again
)

// Next implements Reader.
func (p *provingReader) Next(ctx context.Context) ([]entry.Entry, error) {
	for {
		if out := p.pop(); len(out) > 0 {
			return out, nil
		}
		if p.err != nil {
			return nil, p.err
		}
		// A reader ignores the context while it has entries, and verifying a block of large ones takes many seconds.
		if p.blockMode == proving && p.held.dropped && ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if err := p.step(ctx); ctx.Err() != nil && err != nil {
			return nil, err
		} else if err != nil {
			p.err = err
		}
	}
}

// pop returns the next entries that are ready.
func (p *provingReader) pop() []entry.Entry {
	for i := range p.ready {
		out := p.ready[i]
		p.ready[i] = nil
		for len(out) > 0 && out[0].Offset < p.from {
			out = out[1:]
		}
		if len(out) > 0 {
			return out
		}
	}
	return nil
}

// step reads a batch or processes the next piece.
func (p *provingReader) step(ctx context.Context) error {
	if len(p.batch) == 0 {
		return p.read(ctx)
	}
	piece := p.batch[:1]
	block := geo.BlockOf(piece[0].Offset)
	if !p.inside || block != p.digests.block {
		if p.blockMode == proving { // the rest of the previous block is holes or missing
			return p.settle(ctx, nil, nil)
		}
		if err := p.enter(ctx, block); err != nil {
			return err
		}
	}
	for last := block.Range().Last; len(piece) < len(p.batch) && p.batch[len(piece)].Offset <= last; {
		piece = p.batch[:len(piece)+1]
	}
	if err := p.work(ctx, piece); err != nil {
		return err
	}
	if len(p.batch) > 0 {
		p.batch = p.batch[len(piece):]
	}
	return nil
}

// read fetches the next batch. It uses a timeout for the rest of a block under verification, since those entries must
// exist.
func (p *provingReader) read(ctx context.Context) (err error) {
	if p.blockMode != proving {
		p.batch, err = p.reader.Next(ctx)
	} else {
		p.batch, err = nextWithTimeout(ctx, p.reader)
		if ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
			return p.settle(ctx, nil, errReadTimeout)
		}
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return err
	case err != nil:
		return p.unreadable(geo.BlockOf(p.next), err)
	case len(p.batch) > 0 && p.batch[0].Offset < p.next:
		return fmt.Errorf("the reader of %s went back to offset %d from %d", p.Log, p.batch[0].Offset, p.next)
	}
	return nil
}

// enter starts a block.
func (p *provingReader) enter(ctx context.Context, block geo.Block) error {
	seal, sealed, err := p.seals.of(ctx, block)
	if err != nil {
		return err
	}
	p.inside = true
	p.blockMode = passing
	p.seal = seal
	p.due = 0
	p.digests.block = block
	if sealed && block.Range().First >= p.start {
		p.blockMode, p.due = proving, lastSealedOffset(seal)
		p.digests.Begin(block)
		p.held.reset()
	} else {
		p.held = blockBuffer{} // the reader has caught up, and may stay idle
	}
	return nil
}

// work processes entries of the current block.
func (p *provingReader) work(ctx context.Context, piece []entry.Entry) error {
	switch p.blockMode {
	case passing:
		p.emit(nil, piece)
	case proved:
		return p.damaged()
	case replaying:
		p.sums = entry.AppendDigests(p.sums[:0], piece)
		for i := range piece {
			if digest, _ := p.digests.At(piece[i].Offset); p.sums[i] != digest {
				return p.damaged()
			}
		}
		p.emit(nil, piece)
	case proving:
		p.sums = entry.AppendDigests(p.sums[:0], piece)
		for i := range piece {
			p.digests.Set(piece[i].Offset, p.sums[i])
		}
		last := piece[len(piece)-1].Offset
		if last >= p.due {
			return p.settle(ctx, piece, nil)
		}
		p.held.add(piece)
		p.next = last + 1
	}
	return nil
}

// settle verifies the current block, whose last entries are piece.
func (p *provingReader) settle(ctx context.Context, piece []entry.Entry, late error) error {
	err := p.evaluate(ctx, &p.digests, p.seal, &p.deleted, late)
	if err != nil && !errors.Is(err, errUnverifiable) {
		return err
	}
	if p.held.dropped {
		if failed := p.reopen(ctx, p.digests.block.Range().First); failed != nil {
			return failed
		}
		p.blockMode = replaying
	} else {
		p.emit(p.held.entries, piece)
		p.blockMode = proved
	}
	if err != nil {
		p.blockMode = passing
	}
	return nil
}

// emit marks first and then second as ready.
func (p *provingReader) emit(first, second []entry.Entry) {
	p.ready = [2][]entry.Entry{first, second}
	for _, piece := range p.ready {
		if len(piece) > 0 {
			p.next = piece[len(piece)-1].Offset + 1
		}
	}
}

func (p *provingReader) damaged() error {
	return &BlockError{Log: p.Log, Block: p.digests.block, At: p.At, Kind: Damaged}
}

// reopen restarts reading at offset.
func (p *provingReader) reopen(ctx context.Context, offset geo.Offset) error {
	reader, err := p.Held.Read(ctx, offset)
	if err != nil {
		return fmt.Errorf("read %s from %d: %w", p.Log, offset, err)
	}
	p.Close()
	p.reader = reader
	p.batch = nil
	p.next = offset
	return nil
}

// Close implements Reader.
func (p *provingReader) Close() error {
	if p.reader == nil {
		return nil
	}
	return p.reader.Close()
}
