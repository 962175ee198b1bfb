package replication

import (
	"context"
	"sync"
	"time"

	"geomq/geo"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/scrub"
	"geomq/internal/sys"
)

const (
	// rebuildReason marks a slave's copy as unclean while it is rebuilt.
	rebuildReason = "its files were corrupted or only partly written to disk"
	// trimInterval is how often a slave's copy is compared with its master's first offset.
	trimInterval = 3 * time.Second
)

// Copy is a node's copy of a log: a replica of another region's log, a slave's copy of its master's, or the origin's
// own, which is only scrubbed.
type Copy struct {
	*logs.Log
	manager      *Manager
	lastReported reportedState  // the link state that was last recorded
	backlog      *backlogRecord // nil unless this node leads the replica; owned by ReportEvents
	repairs      repairState

	mu       sync.Mutex // guards the fields below
	scrubber *scrub.Scrubber
	pause    *pause // set while an operation works on the copy
	// unpaused is cancelled by requestPause when an operation waits to do so. Both are nil until they are needed.
	unpaused     context.Context
	requestPause context.CancelFunc
}

// Follow runs the log's link until ctx is cancelled.
func (c *Copy) Follow(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	if c.IsOwn() && !c.ID.Control() {
		background.Go(func() { c.skipTrimmed(ctx) })
	}
	c.pull(ctx)
}

// skipTrimmed keeps a slave's copy from ending before its master's first offset, until ctx is cancelled.
func (c *Copy) skipTrimmed(ctx context.Context) {
	for sys.Sleep(ctx, trimInterval) {
		c.Task("advance its copy to the master's first offset").Report(ctx, c.manager.Master.SkipTrimmed(ctx, c.Log))
	}
}

// Remove deletes the copy, so that its link rebuilds it. A slave should not become master until that is complete.
func (c *Copy) Remove(ctx context.Context) error {
	if !c.IsOwn() {
		return c.manager.Broker.Remove(ctx, c.ID)
	}
	if err := c.DataDir.Marker.MarkUnclean(c.ID.Stream(), rebuildReason); err != nil {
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
