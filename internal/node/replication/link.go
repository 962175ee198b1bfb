package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

// pull runs the log's link and applies deletions while it is stopped, as long as no operation works on the copy.
func (c *Copy) pull(ctx context.Context) {
	c.manager.Tuning.AwaitOverrides(ctx, c.ID)
	for ctx.Err() == nil {
		requested := c.pauseRequested() // read before the pause, so that no request is missed
		if c.waitOutPause(ctx, ofLink) {
			continue
		}
		c.untilPaused(ctx, requested, func(ctx context.Context) {
			var polling sync.WaitGroup
			defer polling.Wait()
			polling.Go(func() { c.pollDeletions(ctx) })
			polling.Go(func() { c.runLocalRetention(ctx) })
			slaves := &slaveHolders{copy: c}
			for ctx.Err() == nil && c.awaitSpace(ctx) && c.Tuner().Await(ctx) {
				c.runLink(ctx, slaves)
			}
		})
	}
}

// runLink runs the link until it is paused, its holders change, the disk has no space for replicas, or ctx is cancelled.
// Control logs replicate even without free space: they are small, and may carry the operation that frees it.
func (c *Copy) runLink(ctx context.Context, slaves *slaveHolders) {
	working, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	noOrigin := c.NoOrigin()
	holders := c.linkHolders()
	watching.Go(func() {
		c.awaitOtherHolders(working, holders, noOrigin)
		stop()
	})
	sources := slices.Concat(holders, slaves.ahead)
	if c.manager.Role.HasStandbys() && !c.IsOwn() {
		watching.Go(func() {
			slaves.awaitChange(working)
			stop()
		})
	}
	if len(sources) == 0 {
		<-working.Done()
		return
	}
	if !c.ID.Control() {
		c.Tuner().Tune() // before the first session begins
		watching.Go(func() {
			c.manager.Disk.AwaitLow(working)
			stop()
		})
		watching.Go(func() {
			c.Tuner().Run(working)
			stop()
		})
	}
	if noOrigin { // the holders may have deleted entries, and the link accepts only known holes
		fetcher := logs.ProvisionalFetcher{Log: c.Log}
		if err := fetcher.Fetch(working, sources); err != nil && working.Err() == nil {
			c.Logger.Warn("could not record the deletions of other holders; the link may halt until they are", "error", err)
		}
	}
	c.Link.SetHolders(sources, noOrigin)
	watching.Go(func() { c.watchProgress(working) })
	c.Link.Run(working)
}

// progressInterval is how often a running link is checked for progress.
const progressInterval = 2 * time.Second

// watchProgress reports a link that is running but copies nothing, until ctx is cancelled.
func (c *Copy) watchProgress(ctx context.Context) {
	task := c.Task("replicate a log")
	if c.IsOwn() {
		task = c.Task("copy a log from its master")
	}
	task.Peer = string(c.ID.Origin)
	progress := linkProgress{slave: c.IsOwn()}
	for sys.Sleep(ctx, c.Store.UntilIdleTick(progressInterval)) {
		err := progress.check(c.Link.Status())
		if c.Link.OriginRecovering() {
			err = nil // the origin reports that
		}
		task.Report(ctx, err)
	}
}

// linkHolders returns the regions from which the link may pull, the origin first. An origin that has left the log but
// not the deployment is among them, because it may have entries that were not replicated yet.
func (c *Copy) linkHolders() (holders []geo.Region) {
	origin := c.ID.Origin
	if !c.NoOrigin() || slices.Contains(c.manager.Settings.Current().Regions, origin) {
		holders = append(holders, origin)
	}
	for _, region := range c.OtherRegions() {
		if region != origin {
			holders = append(holders, region)
		}
	}
	return holders
}

// awaitOtherHolders blocks until the link's holders differ from the given ones, or ctx is cancelled.
func (c *Copy) awaitOtherHolders(ctx context.Context, holders []geo.Region, noOrigin bool) {
	for {
		changed := c.Reconfigured()
		if c.NoOrigin() != noOrigin || !slices.Equal(c.linkHolders(), holders) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// awaitSpace blocks until the disk has space for the replica. It returns false if ctx is cancelled first.
func (c *Copy) awaitSpace(ctx context.Context) bool {
	for {
		may, changed := c.manager.Disk.CanReplicate()
		if may || c.ID.Control() {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// initPosition tells a link that is not running yet, for example because the disk is full, where its replica ends.
func (c *Copy) initPosition(ctx context.Context) {
	if c.Link.HasPosition() {
		return
	}
	held, err := c.Lookup(ctx)
	if errors.Is(err, mirror.ErrNoLog) {
		c.Link.SetPosition(0)
	}
	if err != nil {
		return // retried at the next tick
	}
	if extent, err := held.Extent(ctx); err == nil {
		c.Link.SetPosition(extent.Last)
	}
}

// reportedState is the link state that was last recorded in the control log.
type reportedState struct {
	halted  bool
	healthy bool // no record says that it is halted
	from    geo.Region
}

// report records an event if the link has halted or switched holders.
func (c *Copy) report(reported reportedState, s mirror.LinkStatus) reportedState {
	at := fmt.Sprintf("the link of %s into %s", c.ID, c.Region)
	switch halted := s.State == mirror.StateHalted; {
	case halted && !reported.halted:
		c.Event(control.LinkHalted, fmt.Sprintf("%s is halted (%s): %s", at, s.Cause, s.Reason))
		reported.halted, reported.healthy = true, false
	case s.State == mirror.StateStreaming && !reported.healthy:
		reported.halted, reported.healthy = false, c.reportResumed(reported.halted)
	}
	if s.State != mirror.StateStreaming || s.From == reported.from {
		return reported
	}
	if !c.NoOrigin() && (reported.from != "" || !s.Origin) {
		c.Event(control.LinkHolder, fmt.Sprintf("%s pulls from %s%s", at, s.From, lifecycle.Because(s.Why)))
	}
	reported.from = s.From
	return reported
}

// reportResumed replaces a record from this or an earlier run that the link is halted. It returns false while it is
// unknown whether there is one.
func (c *Copy) reportResumed(halted bool) (reported bool) {
	key := c.Key(control.LinkHalted)
	last, known := c.manager.ControlLog.Last(key)
	recordedAsHalted := known && last.Kind == control.LinkHalted
	if halted || recordedAsHalted {
		c.Events.Record(control.Record{
			Kind: control.LinkStreaming, Key: key, Log: c.ID.Stream(),
			Text: fmt.Sprintf("the link of %s into %s has resumed", c.ID, c.Region),
		})
	}
	return halted || known
}
