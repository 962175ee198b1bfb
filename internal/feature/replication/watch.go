package replication

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/internal/base/sys"
	"geomq/mirror"
)

const (
	// reportInterval is how often links are checked for events to record.
	reportInterval = time.Second
	// lagInterval is the maximum interval between queries for the origins' last offsets.
	lagInterval = time.Second
	// fastLagInterval applies while links wait for an origin to recover its logs, and for startPeriod after the node
	// starts, when that is still unknown.
	fastLagInterval = 200 * time.Millisecond
	startPeriod     = 5 * time.Second
	// lagTimeout limits one such query.
	lagTimeout = 2 * time.Second
	// maxExtentAge is how old a cached extent of an origin log may be when it is reported in a cluster, where
	// refreshing it is a request to the log's leader. The leader's reports cannot be used, because their transit time
	// is unknown and a lag must never be underestimated.
	maxExtentAge = 200 * time.Millisecond
)

// ReportEvents records when links halt or switch holders, until ctx is cancelled.
func (mgr *Manager) ReportEvents(ctx context.Context) {
	for sys.Tick(ctx, reportInterval) {
		for _, c := range mgr.Workers.Copies() {
			if c.IsOrigin() {
				continue
			}
			if !c.Leads.Load() {
				c.lastReported.healthy = false // the leader reports meanwhile
				continue
			}
			c.lastReported = c.report(c.lastReported, c.Link.Status())
		}
	}
}

// pulled groups this node's links for the logs of one origin.
type pulled struct {
	copies []*Copy
	links  []*mirror.Link
	relays []geo.Region // other regions that may hold those logs
}

// WatchLag keeps the links informed of their origins' last offsets until ctx is cancelled. That includes links that are
// halted or out of disk space.
func (mgr *Manager) WatchLag(ctx context.Context) {
	type query struct{ open, unanswered atomic.Bool }
	queries := map[geo.Region]*query{}
	var asking sync.WaitGroup
	defer asking.Wait()
	began := time.Now()
	for pause := fastLagInterval; sys.Sleep(ctx, pause); {
		pause = min(mgr.Config.Link.Heartbeat, lagInterval)
		if time.Since(began) < startPeriod {
			pause = min(pause, fastLagInterval)
		}
		mgr.Tuning.UpdateLimits()
		for origin, p := range mgr.pulls() {
			if slices.ContainsFunc(p.links, (*mirror.Link).OriginRecovering) {
				pause = min(pause, fastLagInterval)
			}
			if queries[origin] == nil {
				queries[origin] = new(query)
			}
			q := queries[origin]
			if q.open.Swap(true) {
				continue
			}
			asking.Go(func() {
				defer q.open.Store(false)
				if !q.unanswered.Load() {
					p.relays = nil
				}
				q.unanswered.Store(mgr.queryEnds(ctx, origin, p) != nil)
			})
		}
	}
}

// pulls returns this node's links by origin.
func (mgr *Manager) pulls() map[geo.Region]*pulled {
	all := map[geo.Region]*pulled{}
	for _, c := range mgr.Workers.Copies() {
		if c.IsOrigin() || c.NoOrigin() || !c.Leads.Load() {
			continue
		}
		p := all[c.ID.Origin]
		if p == nil {
			p = new(pulled)
			all[c.ID.Origin] = p
		}
		p.copies, p.links = append(p.copies, c), append(p.links, c.Link)
		for _, region := range c.Regions() {
			if region != c.ID.Origin && region != mgr.Config.Region && !slices.Contains(p.relays, region) {
				p.relays = append(p.relays, region)
			}
		}
	}
	return all
}

// queryEnds queries an origin, and its relays in parallel. It fails if the origin does not reply.
func (mgr *Manager) queryEnds(ctx context.Context, origin geo.Region, p *pulled) error {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	for _, c := range p.copies {
		c.initPosition(ctx)
	}
	var relays sync.WaitGroup
	defer relays.Wait()
	for _, region := range p.relays {
		relays.Go(func() { _ = mirror.QueryEnds(ctx, mgr.Network, region, p.links) }) // retried at the next tick
	}
	return mirror.QueryEnds(ctx, mgr.Network, origin, p.links)
}

// Ended returns the latest known sample of the origin's last offset of a log, and its time.
func (mgr *Manager) Ended(ctx context.Context, id geo.CommitLog) (last geo.Offset, at time.Time, ok bool) {
	c := mgr.Workers.CopyOf(id)
	if c == nil {
		return 0, time.Time{}, false
	}
	if !c.IsOrigin() {
		return c.Link.Ended()
	}
	if tail := c.Store.Tails.TailOf(id); tail != nil && mgr.Role.SharesStreams() {
		if extent, seen := tail.Latest(); time.Since(seen) < maxExtentAge {
			return extent.Last, seen, true
		}
	}
	held := c.Stored()
	if held.CommitLog == nil {
		return 0, time.Time{}, false
	}
	at = time.Now()
	extent, err := held.Extent(ctx)
	return extent.Last, at, err == nil
}
