package part

import (
	"context"
	"errors"
	"math"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

const (
	// explainInterval is the least time between two queries for the reasons of holes, and explainTimeout limits one.
	explainInterval = 100 * time.Millisecond
	explainTimeout  = 500 * time.Millisecond
)

// Reasons distinguishes deleted entries from lost ones.
type Reasons interface {
	// Explained returns the offsets of a part that have a recorded reason for having no entry.
	Explained(ctx context.Context, id geo.CommitLog) (geo.Ranges, error)
	// Suspect has the entries around an offset checked and repaired. It does not block.
	Suspect(id geo.CommitLog, offset geo.Offset)
}

// Checked is a Store whose Read and Subjects pass the holes that have a recorded reason. At any other hole they return a
// *DamageError. In a compacted log, compaction explains every absent entry.
type Checked struct {
	Store
	id      geo.CommitLog
	reasons Reasons

	explained geo.Ranges
	explainAt time.Time // when explained may be queried again
}

// NewChecked returns a Checked for a store of the part id.
func NewChecked(id geo.CommitLog, store Store, reasons Reasons) *Checked {
	return &Checked{Store: store, id: id, reasons: reasons}
}

// Read is like that of a Store, but applies the rule.
func (c *Checked) Read(r geo.Range, form Form, yield func(*entry.Entry) bool) error {
	return c.across(r, func(rest geo.Range) error { return c.Store.Read(rest, form, yield) })
}

// Subjects is like that of a Store, but applies the rule.
func (c *Checked) Subjects(r geo.Range, yield func(geo.Offset, string) bool) error {
	return c.across(r, func(rest geo.Range) error { return c.Store.Subjects(rest, yield) })
}

// across repeats read after each hole that may be passed.
func (c *Checked) across(r geo.Range, read func(geo.Range) error) error {
	for r.First <= r.Last {
		err := read(r)
		hole, isHole := errors.AsType[*HoleError](err)
		if !isHole {
			return err
		}
		through, err := c.Pass(hole)
		if err != nil {
			return err
		}
		r.First = through + 1
	}
	return nil
}

// Pass returns the offset through which a reader may pass a hole. If the hole begins with damage, it reports that for a repair,
// and returns a *DamageError.
func (c *Checked) Pass(hole *HoleError) (through geo.Offset, err error) {
	first := hole.Offsets.First
	if c.id.Compacted() && !hole.Corrupt {
		return hole.Offsets.Last, nil
	}
	unexplained := c.unexplained(geo.Ranges{hole.Offsets})
	damaged := len(unexplained) > 0 && unexplained[0].First == first
	if damaged || hole.Corrupt {
		c.reasons.Suspect(c.id, first)
	}
	switch {
	case damaged:
		return 0, &DamageError{Part: c.id, Offset: first}
	case len(unexplained) > 0:
		return unexplained[0].First - 1, nil
	}
	return hole.Offsets.Last, nil
}

// Explains reports whether all holes have a recorded reason. None of them may be corrupt.
func (c *Checked) Explains(holes geo.Ranges) bool {
	return c.id.Compacted() || len(c.unexplained(holes)) == 0
}

// Damaged returns the offsets after one that are known to be missing without a recorded reason.
func (c *Checked) Damaged(after geo.Offset) (geo.Ranges, error) {
	if c.id.Compacted() || c.Extent().Absent == 0 {
		return nil, nil
	}
	holes, err := c.Holes()
	if err != nil {
		return nil, err
	}
	return c.unexplained(holes.Intersect(geo.Range{First: after + 1, Last: math.MaxInt64})), nil
}

// unexplained returns those of the offsets that have no recorded reason, or whose reasons cannot be queried now.
func (c *Checked) unexplained(offsets geo.Ranges) geo.Ranges {
	rest := geo.Minus(offsets, c.explained)
	if len(rest) == 0 || time.Now().Before(c.explainAt) {
		return rest
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), explainTimeout)
	defer cancel()
	if explained, err := c.reasons.Explained(ctx, c.id); err == nil {
		c.explained = explained
	}
	c.explainAt = time.Now().Add(max(explainInterval, 10*time.Since(began))) // the query blocks the reader
	return geo.Minus(offsets, c.explained)
}
