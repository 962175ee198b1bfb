package machine

import (
	"math"
	"slices"
	"sort"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/group"
)

// An offset can be complete without having been processed: a start, a reset, a header filter, a deletion or retention may have
// passed it, or it was skipped as a copy. A cursor therefore tracks the offsets to which none of that has happened. Offsets of
// other topics stay tracked, so that a filter does not fragment the set. Forgetting a tracked offset is always safe.

const lastOffset = geo.Offset(math.MaxInt64)

// Track begins to track the offsets that are not complete, unless the cursor does so already. Restore ends that.
func (c *Cursor) Track() {
	if len(c.tracked) > 0 {
		return
	}
	c.setTracked(group.UpTo(lastOffset).Without(c.done()))
}

// Processed returns a set of offsets in which a member has acknowledged every message that matches the cursor's topics.
func (c *Cursor) Processed() group.Position {
	if len(c.tracked) == 0 {
		return nil
	}
	return group.Position(geo.Common(geo.Ranges(c.tracked), geo.Ranges(c.done())))
}

func (c *Cursor) done() group.Position {
	return group.Except(c.last, c.leased())
}

// Skip is like Pass for offsets that may have, or may have had, messages for the group.
func (c *Cursor) Skip(through geo.Offset) {
	c.untrack(geo.Range{First: c.last + 1, Last: through})
	c.Pass(through)
}

// Drop is like Ack for a message that no member has processed.
func (c *Cursor) Drop(offset geo.Offset) {
	if _, leased := c.leases[offset]; leased {
		c.untrack(geo.Range{First: offset, Last: offset})
		c.set(offset, Lease{})
	}
}

func (c *Cursor) untrack(r geo.Range) {
	from := sort.Search(len(c.tracked), func(i int) bool { return c.tracked[i].Last >= r.First })
	to := sort.Search(len(c.tracked), func(i int) bool { return c.tracked[i].First > r.Last })
	if r.Len() == 0 || from >= to {
		return
	}
	left := c.tracked[from:to].Without(group.Position{r})
	c.setTracked(slices.Replace(c.tracked, from, to, left...))
}

func (c *Cursor) setTracked(tracked group.Position) {
	c.tracked = tracked[max(len(tracked)-dedupe.MaxRanges, 0):]
	c.note(trackedChanged)
}
