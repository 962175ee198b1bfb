package verify

import (
	"context"
	"fmt"
	"sync"

	"geomq/geo"
)

// row holds each holder's stretch for one piece, or nil for a holder that has failed.
type row []*Stretch

// column reads one holder's stretches, one ahead of the comparison.
type column struct {
	pieces chan Stretch
	cancel context.CancelFunc
	err    error // result of Digests; valid after pieces is closed
}

// walk reads r concurrently from all holders that have not failed, and calls visit for each piece in order. A holder
// that fails is marked and omitted from later rows. walk returns early if ctx is cancelled or no holder is left, and
// always waits for its goroutines.
func (v *verification) walk(ctx context.Context, r geo.Range, step uint64, visit func(geo.Range, row)) error {
	return v.walkWith(ctx, r, step, false, visit)
}

// walkWith is like walk. If quick is set, holders may return stored seals.
func (v *verification) walkWith(ctx context.Context, r geo.Range, step uint64, quick bool, visit func(geo.Range, row)) error {
	ctx, cancel := context.WithCancel(ctx)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()
	columns := make([]*column, len(v.holders))
	for i, h := range v.holders {
		if v.failed[i] == nil {
			columns[i] = v.read(ctx, &readers, h, r, step, quick)
		}
	}
	for first := r.First; first <= r.Last && v.alive() > 0; {
		piece := pieceAt(r, step, first)
		answers := v.nextRow(columns, piece)
		if err := ctx.Err(); err != nil {
			return err
		}
		visit(piece, answers)
		first = piece.Last + 1
	}
	v.expectEnds(columns)
	return ctx.Err()
}

func (v *verification) read(ctx context.Context, readers *sync.WaitGroup, h Holder, r geo.Range, step uint64, quick bool) *column {
	ctx, cancel := context.WithCancel(ctx)
	c := &column{pieces: make(chan Stretch, 1), cancel: cancel}
	readers.Go(func() {
		defer cancel()
		defer close(c.pieces)
		yield := func(s Stretch) error {
			select {
			case c.pieces <- s:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if q, ok := h.(QuickHolder); ok && quick {
			c.err = q.QuickDigests(ctx, v.log, r, yield)
		} else {
			c.err = h.Digests(ctx, v.log, r, step, yield)
		}
	})
	return c
}

func (v *verification) nextRow(columns []*column, piece geo.Range) row {
	answers := make(row, len(columns))
	for i, c := range columns {
		if v.failed[i] != nil {
			if c != nil {
				c.cancel() // it failed here or in a drill-down
			}
			continue
		}
		s, ok := <-c.pieces
		switch {
		case !ok:
			v.fail(i, c.ended(piece.First))
		case s.Range != piece:
			v.fail(i, fmt.Errorf("%w: got %s, requested %s", ErrAnswer, s.Range, piece))
			c.cancel()
		default:
			answers[i] = &s
		}
	}
	return answers
}

// ended returns the error for a column that ended before offset first.
func (c *column) ended(first geo.Offset) error {
	if c.err != nil {
		return c.err
	}
	return fmt.Errorf("%w: it ended before offset %d", ErrAnswer, first)
}

// expectEnds fails the holders that return more than was requested, or that end with an error.
func (v *verification) expectEnds(columns []*column) {
	for i, c := range columns {
		if v.failed[i] != nil {
			continue
		}
		if s, ok := <-c.pieces; ok {
			v.fail(i, fmt.Errorf("%w: it also returned %s", ErrAnswer, s.Range))
		} else if c.err != nil {
			v.fail(i, c.err)
		}
	}
}

func (v *verification) fail(i int, err error) {
	if v.failed[i] == nil {
		v.failed[i] = err
	}
}

// alive counts the holders that have not failed.
func (v *verification) alive() int {
	n := 0
	for _, err := range v.failed {
		if err == nil {
			n++
		}
	}
	return n
}
