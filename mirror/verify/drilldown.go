package verify

import (
	"context"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// examine compares a differing piece offset by offset, as far as all holders still have it. It returns false if the
// difference was trimmed meanwhile.
func (v *verification) examine(ctx context.Context, piece geo.Range, broken []geo.Region) (Difference, bool) {
	d := v.drillDown(ctx, piece)
	whole := d.Range == piece
	trimmed := d.First == 0 && !whole
	if ctx.Err() != nil || trimmed {
		return d, false
	}
	if whole { // a seal only covers a whole block
		d.BreakSeal = broken
	}
	return d, true
}

// drillDown compares the retained part of piece with step 1.
func (v *verification) drillDown(ctx context.Context, piece geo.Range) Difference {
	for mayRetry := true; ; mayRetry = false {
		held, alive := v.stillHeld(ctx, piece), v.alive()
		c := drillDown{v: v, difference: Difference{Block: geo.BlockOf(piece.First), Range: held}, present: make([]bool, len(v.holders))}
		if held.Len() > 0 && v.walk(ctx, held, 1, c.visit) != nil {
			return c.difference
		}
		// A holder may have started trimming before its extent shows it, so entries that are missing at the front are
		// checked again.
		if !c.frontMissing || !mayRetry || !sys.Sleep(ctx, trimDelay) {
			c.difference.Unread = v.alive() < alive
			return c.difference
		}
	}
}

// drillDown collects the differences of one block, offset by offset.
type drillDown struct {
	v          *verification
	difference Difference
	present    []bool // per holder: whether it had any entry so far
	// frontMissing indicates that some holder is missing the block's first offset, or all offsets up to the first
	// difference.
	frontMissing bool
}

func (d *drillDown) visit(piece geo.Range, answers row) {
	differs := !answers.agree()
	if differs {
		d.difference.Offsets++
	}
	if first := differs && d.difference.First == 0; first {
		d.difference.First, d.difference.Sides = piece.First, d.v.sides(answers)
		d.frontMissing = d.frontMissing || d.anyAbsentSoFar(answers)
	}
	if piece.First == d.difference.Range.First {
		d.frontMissing = d.frontMissing || d.anyAbsentSoFar(answers)
	}
	for i, s := range answers {
		if s != nil && s.Digest != (entry.Digest{}) {
			d.present[i] = true
		}
	}
}

func (d *drillDown) anyAbsentSoFar(answers row) bool {
	for i, s := range answers {
		if s != nil && s.Digest == (entry.Digest{}) && !d.present[i] {
			return true
		}
	}
	return false
}

// sides groups the holders by digest, in the order in which they were given.
func (v *verification) sides(answers row) []Side {
	var sides []Side
	at := map[entry.Digest]int{}
	answered := 0
	for i, s := range answers {
		if s == nil {
			continue
		}
		answered++
		if _, ok := at[s.Digest]; !ok {
			at[s.Digest] = len(sides)
			sides = append(sides, Side{Digest: digestOrNothing(s.Digest)})
		}
		side := &sides[at[s.Digest]]
		side.Regions = append(side.Regions, v.holders[i].Region())
		side.Origin = side.Origin || v.holders[i].Region() == v.log.Origin
	}
	for i := range sides {
		sides[i].Majority = 2*len(sides[i].Regions) > answered
	}
	return sides
}

func digestOrNothing(d entry.Digest) string {
	if d == (entry.Digest{}) {
		return ""
	}
	return FormatDigest(d)
}
