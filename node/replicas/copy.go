package replicas

import (
	"context"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/sleep"
	"geomq/mirror"
	"geomq/mirror/scrub"
	"geomq/mirror/verify"
	"geomq/node/logs"
)

const (
	// corruptReason is the reason for checking a slave's copy, and for marking it unclean if it is missing entries.
	damaged = "its files were corrupted or only partly written to disk"
	// integrityInterval is how often a slave's copy is checked for missing entries.
	wholePause = 3 * time.Second
)

// Copy is a node's copy of a log: a replica of another region's log, a slave's copy of its master's, or the origin's
// own, which is only scrubbed.
type Copy struct {
	*logs.Log
	keeper *Keeper
	told   news // the link state that was last recorded

	mu       sync.Mutex // guards the fields below
	scrubber *scrub.Scrubber
	mending  mending
	pause    *pause        // set while an operation works on the copy
	ask      chan struct{} // closed while an operation waits to
}

// Follow runs the log's link until ctx is cancelled, and rebuilds the copy when necessary.
func (c *Copy) Follow(ctx context.Context) {
	var beside sync.WaitGroup
	defer beside.Wait()
	m := newMend(c)
	beside.Go(func() { m.run(ctx) })
	if c.IsOwn() {
		beside.Go(func() { c.keepWhole(ctx) })
	}
	c.pull(ctx, m)
}

// checkIntegrity rebuilds a slave's copy of its region's log if entries are missing in its middle, because a file was
// corrupted or not written before a power cut. That is detected at startup when all files are read, when the link
// verifies a seal, or by the scrubber.
func (c *Copy) keepWhole(ctx context.Context) {
	if c.ID.Control() {
		return // control logs are compacted
	}
	m := newMend(c)
	m.doubt = damaged
	defer c.showMend("", false)
	for whole := false; sleep.For(ctx, wholePause); {
		if err := c.keeper.PassOver(ctx, c.Log); err != nil && ctx.Err() == nil {
			c.Logger.Warn("could not advance the copy to the first offset of its master's log, retrying", "error", err)
		}
		if whole && !c.looksDamaged() {
			continue
		}
		if whole = m.done(ctx); whole {
			c.showMend("", false)
			m.said = ""
		}
	}
}

func (c *Copy) looksDamaged() bool {
	s := c.lastScrubber()
	return c.Link.Status().State == mirror.StateHalted || s != nil && len(s.Status().Broken) > 0
}

// repairStatus describes the repair of a copy that is missing offsets.
type mending struct {
	text  string // empty if no repair is needed
	holds bool   // the link is paused meanwhile
	since time.Time
}

// showRepair publishes the state of a repair for the admin API. An empty text clears it.
func (c *Copy) showMend(text string, holds bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	since := c.mending.since
	if c.mending.text == "" {
		since = time.Now()
	}
	c.mending = mending{text, holds, since}
}

// RepairStatus describes the repair in progress, or returns "".
func (c *Copy) Mending() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mending.text
}

// Remove deletes the copy, so that its link rebuilds it. A slave should not become master until that is complete.
func (c *Copy) Remove(ctx context.Context) error {
	if !c.IsOwn() {
		return c.keeper.Broker.Remove(ctx, c.ID)
	}
	if err := c.Folder.Mark.Doubt(c.ID.Stream(), damaged); err != nil {
		return err
	}
	return c.keeper.Broker.RemoveOrigin(ctx, c.ID)
}

// owner returns the name of this copy's holder for messages: the node for a slave, and otherwise the region.
func (c *Copy) owner() geo.Region {
	if c.IsOwn() {
		return geo.Region(c.keeper.Config.Node)
	}
	return c.Region
}

// holders returns the other holders of the log. A slave queries its master like another region.
func (c *Copy) holders() []geo.Region {
	if c.IsOwn() {
		return append([]geo.Region{c.ID.Origin}, c.OtherRegions()...)
	}
	return c.OtherRegions()
}

// queryTimeout limits a query for the entries that one region has.
const askPatience = 20 * time.Second

// has returns the parts of ranges in which a region has entries.
func (c *Copy) has(ctx context.Context, region geo.Region, ranges geo.Ranges) (has geo.Ranges, extent geo.Extent, err error) {
	ctx, cancel := context.WithTimeout(ctx, askPatience)
	defer cancel()
	client, err := c.keeper.Node.Holder(ctx, region)
	if err != nil {
		return nil, extent, err
	}
	defer client.Close()
	holder := client.Holder(region)
	if extent, err = holder.Extent(ctx, c.ID); err != nil {
		return nil, extent, err
	}
	for _, r := range ranges {
		r = r.Intersect(extent.Range())
		if r.Len() == 0 {
			continue
		}
		step := uint64(geo.BlockSize)
		if r.Len() <= geo.BlockSize {
			step = 1
		}
		err := holder.Digests(ctx, c.ID, r, step, func(s verify.Stretch) error {
			if s.Entries > 0 {
				has = has.Add(s.Range)
			}
			return nil
		})
		if err != nil {
			return nil, extent, err
		}
	}
	return has, extent, nil
}
