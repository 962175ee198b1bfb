package replication

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/wan"
	"geomq/internal/sys"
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

// ReportEvents records when links halt or switch holders, and the backlogs of unreachable origins, until ctx is cancelled.
func (mgr *Manager) ReportEvents(ctx context.Context) {
	for sys.Tick(ctx, reportInterval) {
		catchUp := sync.OnceValue(func() <-chan struct{} { return mgr.ControlLog.PutReliable(control.Record{}, nil) })
		for _, c := range mgr.Workers.Copies() {
			if c.IsOrigin() {
				continue
			}
			if !c.Leads.Load() {
				c.lastReported.healthy = false // the leader reports meanwhile
				c.backlog = nil
				continue
			}
			status := c.Link.BriefStatus()
			c.lastReported = c.report(c.lastReported, status)
			c.recordBacklog(&status, catchUp)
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
	type route struct{ origin, holder geo.Region }
	queries := map[route]*query{}
	var asking sync.WaitGroup
	defer asking.Wait()
	// ask starts a query, unless the previous one is still in flight.
	ask := func(r route, p *pulled) *query {
		if queries[r] == nil {
			queries[r] = new(query)
		}
		q := queries[r]
		if !q.open.Swap(true) {
			asking.Go(func() {
				defer q.open.Store(false)
				q.unanswered.Store(mgr.queryEnds(ctx, r.holder, p) != nil)
			})
		}
		return q
	}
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
			// A query over a cut path lasts until its timeout, so those to the relays must not wait for it.
			if direct := ask(route{origin, origin}, p); direct.unanswered.Load() {
				for _, relay := range p.relays {
					ask(route{origin, relay}, p)
				}
			}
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

// queryEnds queries a holder for the last offsets of an origin's logs.
func (mgr *Manager) queryEnds(ctx context.Context, holder geo.Region, p *pulled) error {
	ctx, cancel := wan.WithTimeout(ctx, lagTimeout, mgr.Network, holder)
	defer cancel()
	for _, c := range p.copies {
		c.initPosition(ctx)
	}
	return mirror.QueryEnds(ctx, mgr.Network, holder, p.links)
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
