package replication

import (
	"context"
	"sync"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/scrub"
	"geomq/internal/sys"
	"geomq/mirror"
	"geomq/mirror/verify"
)

const (
	// corruptReason is the reason for checking a slave's copy, and for marking it unclean if it is missing entries.
	corruptReason = "its files were corrupted or only partly written to disk"
	// integrityInterval is how often a slave's copy is checked for missing entries.
	integrityInterval = 3 * time.Second
)

// Copy is a node's copy of a log: a replica of another region's log, a slave's copy of its master's, or the origin's
// own, which is only scrubbed.
type Copy struct {
	*logs.Log
	manager      *Manager
	lastReported reportedState  // the link state that was last recorded
	backlog      *backlogRecord // nil unless this node leads the replica; owned by ReportEvents
	blocks       blockRepair

	mu           sync.Mutex // guards the fields below
	scrubber     *scrub.Scrubber
	repairStatus repairStatus
	pause        *pause        // set while an operation works on the copy
	ask          chan struct{} // closed while an operation waits to
}

// Follow runs the log's link until ctx is cancelled, and rebuilds the copy when necessary.
func (c *Copy) Follow(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	m := newAutoRepair(c)
	background.Go(func() { m.run(ctx) })
	if c.IsOwn() {
		background.Go(func() { c.checkIntegrity(ctx) })
	}
	c.pull(ctx, m)
}

// settle records that a replica needs no check after an unclean shutdown, because the storage engine knows what it has lost.
func (c *Copy) settle(ctx context.Context) {
	if safe, _ := c.DataDir.Marker.TailSafe(c.ID.Stream()); safe || c.ID.Compacted() || c.IsOwn() {
		return
	}
	if err := c.DataDir.SettleReplica(ctx, c.ID); err != nil {
		c.Logger.Warn("could not record that the replica is complete", "error", err)
	}
}

// checkIntegrity rebuilds a slave's copy of its region's log if entries are missing in its middle, because a file was
// corrupted or not written before a power cut. That is detected at startup when all files are read, when the link
// verifies a seal, or by the scrubber.
func (c *Copy) checkIntegrity(ctx context.Context) {
	if c.ID.Control() {
		return // control logs are compacted
	}
	m := newAutoRepair(c)
	m.reason = corruptReason
	defer c.showRepair("", false)
	for whole := false; sys.Sleep(ctx, integrityInterval); {
		c.Task("advance its copy to the master's first offset").Report(ctx, c.manager.Master.SkipTrimmed(ctx, c.Log))
		if broker.UsesEngine || (whole && !c.looksCorrupt()) {
			continue
		}
		if whole = m.done(ctx); whole {
			c.showRepair("", false)
			m.lastLogged = ""
		}
	}
}

func (c *Copy) looksCorrupt() bool {
	s := c.lastScrubber()
	if c.Link.Status().State == mirror.StateHalted {
		return true
	}
	return s != nil && len(s.Status().Broken) > 0
}

// repairStatus describes the repair of a copy that is missing offsets.
type repairStatus struct {
	text  string // empty if no repair is needed
	holds bool   // the link is paused meanwhile
	since time.Time
}

// showRepair publishes the state of a repair for the admin API. An empty text clears it.
func (c *Copy) showRepair(text string, holds bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	since := c.repairStatus.since
	if c.repairStatus.text == "" {
		since = time.Now()
	}
	c.repairStatus = repairStatus{text, holds, since}
}

// RepairStatus describes the repair in progress, or returns "".
func (c *Copy) RepairStatus() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.repairStatus.text
}

// Remove deletes the copy, so that its link rebuilds it. A slave should not become master until that is complete.
func (c *Copy) Remove(ctx context.Context) error {
	if !c.IsOwn() {
		return c.manager.Broker.Remove(ctx, c.ID)
	}
	if err := c.DataDir.Marker.MarkUnclean(c.ID.Stream(), corruptReason); err != nil {
		return err
	}
	return c.manager.Broker.RemoveOrigin(ctx, c.ID)
}

// owner returns the name of this copy's holder for messages: the node for a slave, and otherwise the region.
func (c *Copy) owner() geo.Region {
	if c.IsOwn() {
		return geo.Region(c.manager.Config.Node)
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
const queryTimeout = 20 * time.Second

// has returns the parts of ranges in which a region has entries.
func (c *Copy) has(ctx context.Context, region geo.Region, ranges geo.Ranges) (has geo.Ranges, extent geo.Extent, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	client, err := c.manager.Peers.Holder(ctx, region)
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
