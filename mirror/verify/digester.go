package verify

import (
	"fmt"
	"iter"
	"math"

	"geomq/geo"
	"geomq/geo/entry"
)

// DigesterConfig configures a Digester.
type DigesterConfig struct {
	// Range is the range to cover. Its First must be at least 1.
	Range geo.Range
	// Step is the maximum number of offsets in a Stretch, aligned to the blocks. It must divide geo.BlockSize. With 1,
	// each Stretch is one offset and carries the entry's own digest.
	Step uint64
	// Seal returns the holder's seal of a block. It is only called for whole blocks, and is nil if the holder stores no
	// seals.
	Seal func(geo.Block) (entry.Digest, bool)
	// Deleted returns the recorded digest of an entry that the origin deleted. The entry counts as present, so that
	// holders match each other and their seals both before and after they apply the deletion. It may be nil.
	Deleted func(geo.Offset) (entry.Digest, bool)
	// Yield receives the stretches in order. An error from it stops the Digester.
	Yield func(Stretch) error
}

// Digester turns entries, given in offset order, into stretches that cover a range completely. Offsets without an entry
// have the zero digest. It is not safe for concurrent use.
type Digester struct {
	cfg     DigesterConfig
	hasher  entry.Hasher
	piece   geo.Range      // the stretch that is being filled
	digests []entry.Digest // digests so far, starting at piece.First
	entries uint64         // number of digests that belong to an entry
}

// NewDigester returns an empty Digester. The error wraps ErrStep or ErrOrder if cfg is invalid.
func NewDigester(cfg DigesterConfig) (*Digester, error) {
	if cfg.Step == 0 || geo.BlockSize%cfg.Step != 0 {
		return nil, fmt.Errorf("%w: %d does not divide %d", ErrStep, cfg.Step, geo.BlockSize)
	}
	if cfg.Range.First == 0 || cfg.Range.Last == math.MaxUint64 {
		return nil, fmt.Errorf("%w: %s holds offsets that no log has", ErrOrder, cfg.Range)
	}
	d := &Digester{cfg: cfg, digests: make([]entry.Digest, 0, cfg.Step)}
	d.piece = pieceAt(cfg.Range, cfg.Step, cfg.Range.First)
	return d, nil
}

// pieceAt returns the part of r from first to the next multiple of step.
func pieceAt(r geo.Range, step uint64, first geo.Offset) geo.Range {
	last := (uint64(first-1)/step + 1) * step
	if last < uint64(first) { // overflow
		last = uint64(r.Last)
	}
	return geo.Range{First: first, Last: min(geo.Offset(last), r.Last)}
}

// Add adds the next entry and does not retain e. The error is that of Yield, or wraps ErrOrder if e is outside the
// range or not after the previous entry.
func (d *Digester) Add(e *entry.Entry) error {
	if !d.cfg.Range.Contains(e.Offset) || e.Offset < d.next() {
		return fmt.Errorf("%w: offset %d where %d or a later one of %s was expected", ErrOrder, e.Offset, d.next(), d.cfg.Range)
	}
	if err := d.skipTo(e.Offset); err != nil {
		return err
	}
	d.digests = append(d.digests, d.hasher.Entry(e))
	d.entries++
	return d.flushIfFull()
}

// Close treats the rest of the range as missing and yields the remaining stretches.
func (d *Digester) Close() error {
	if d.next() > d.cfg.Range.Last {
		return nil
	}
	if err := d.skipTo(d.cfg.Range.Last); err != nil {
		return err
	}
	d.digests = append(d.digests, d.absent(d.cfg.Range.Last))
	return d.flushIfFull()
}

// next returns the next expected offset.
func (d *Digester) next() geo.Offset { return d.piece.First + geo.Offset(len(d.digests)) }

// skipTo counts every offset before o as missing.
func (d *Digester) skipTo(o geo.Offset) error {
	for d.next() < o {
		for last := min(o-1, d.piece.Last); d.next() <= last; {
			d.digests = append(d.digests, d.absent(d.next()))
		}
		if err := d.flushIfFull(); err != nil {
			return err
		}
	}
	return nil
}

// absent returns the digest of an offset without an entry.
func (d *Digester) absent(o geo.Offset) entry.Digest {
	if d.cfg.Deleted != nil {
		digest, _ := d.cfg.Deleted(o)
		return digest
	}
	return entry.Digest{}
}

func (d *Digester) flushIfFull() error {
	if d.next() <= d.piece.Last {
		return nil
	}
	s := Stretch{Range: d.piece, Digest: d.digest(), Entries: d.entries, Sealed: d.seal()}
	d.digests, d.entries = d.digests[:0], 0
	d.piece = geo.Range{First: s.Range.Last + 1, Last: s.Range.Last}
	if s.Range.Last < d.cfg.Range.Last {
		d.piece = pieceAt(d.cfg.Range, d.cfg.Step, d.piece.First)
	}
	return d.cfg.Yield(s)
}

func (d *Digester) digest() entry.Digest {
	if d.cfg.Step == 1 {
		return d.digests[0]
	}
	return entry.Combine(d.digests)
}

// seal returns the recorded seal of the piece, if it is a whole block.
func (d *Digester) seal() *entry.Digest {
	block, whole := wholeBlock(d.piece)
	if !whole || d.cfg.Seal == nil {
		return nil
	}
	if sealed, ok := d.cfg.Seal(block); ok {
		return &sealed
	}
	return nil
}

func wholeBlock(r geo.Range) (geo.Block, bool) {
	block := geo.BlockOf(r.First)
	return block, r == block.Range()
}

// Digest feeds entries to a Digester with cfg and closes it. It returns the first error of the sequence, of Yield or of
// Add.
func Digest(cfg DigesterConfig, entries iter.Seq2[*entry.Entry, error]) error {
	d, err := NewDigester(cfg)
	if err != nil {
		return err
	}
	for e, err := range entries {
		if err != nil {
			return err
		}
		if err := d.Add(e); err != nil {
			return err
		}
	}
	return d.Close()
}
