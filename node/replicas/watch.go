package replicas

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/sleep"
	"geomq/mirror"
)

const (
	// tellPause is how often links are looked at for what is worth a record.
	tellPause = time.Second
	// lagPulse is the longest time between two questions where logs end at their origins.
	lagPulse = time.Second
	// openPulse is the same while links wait for an origin to open its logs, and for startSpan
	// behind the node's start: until it was asked nobody knows whether it has.
	openPulse = 200 * time.Millisecond
	startSpan = 5 * time.Second
	// lagPatience is how long an answer may take.
	lagPatience = 2 * time.Second
	// lagLook is how long what was seen of an own log's end may be told in a cluster, where a
	// look is a question to the broker that leads the log. Its reports won't do: nobody knows how long
	// one was under way, and a lag must never be too small.
	lagLook = 200 * time.Millisecond
)

// Tell records which links are halted and which pull from another holder
// than before, until ctx ends.
func (k *Keeper) Tell(ctx context.Context) {
	for sleep.For(ctx, tellPause) {
		for _, c := range k.Node.Copies() {
			if c.IsOrigin() {
				continue
			}
			if !c.Leads.Load() {
				c.told.well = false // whoever leads tells meanwhile
				continue
			}
			c.told = c.tell(c.told, c.Link.Status())
		}
	}
}

// pulled are the links into this node's replicas from one region's logs.
type pulled struct {
	copies []*Copy
	links  []*mirror.Link
	relays []geo.Region // others that may know of those logs
}

// WatchLag has links hear where their logs end at the origins, until ctx ends: also those that
// don't run, since they are halted or without room.
func (k *Keeper) WatchLag(ctx context.Context) {
	type question struct{ open, unanswered atomic.Bool }
	questions := map[geo.Region]*question{}
	var asking sync.WaitGroup
	defer asking.Wait()
	began := time.Now()
	for pause := openPulse; sleep.For(ctx, pause); {
		pause = min(k.Config.Link.Heartbeat, lagPulse)
		if time.Since(began) < startSpan {
			pause = min(pause, openPulse)
		}
		k.Tuning.Fund()
		for origin, p := range k.pulls() {
			if slices.ContainsFunc(p.links, (*mirror.Link).Shut) {
				pause = min(pause, openPulse)
			}
			if questions[origin] == nil {
				questions[origin] = new(question)
			}
			q := questions[origin]
			if q.open.Swap(true) {
				continue
			}
			asking.Go(func() {
				defer q.open.Store(false)
				if !q.unanswered.Load() {
					p.relays = nil
				}
				q.unanswered.Store(k.askEnds(ctx, origin, p) != nil)
			})
		}
	}
}

// pulls are the links of this node by the region whose logs they bring.
func (k *Keeper) pulls() map[geo.Region]*pulled {
	all := map[geo.Region]*pulled{}
	for _, c := range k.Node.Copies() {
		if c.IsOrigin() || !c.Leads.Load() {
			continue
		}
		p := all[c.ID.Origin]
		if p == nil {
			p = new(pulled)
			all[c.ID.Origin] = p
		}
		p.copies, p.links = append(p.copies, c), append(p.links, c.Link)
		for _, region := range c.Config.Regions {
			if region != c.ID.Origin && region != k.Config.Region && !slices.Contains(p.relays, region) {
				p.relays = append(p.relays, region)
			}
		}
	}
	return all
}

// askEnds asks an origin, and beside it relays, and fails where the origin gives no answer.
func (k *Keeper) askEnds(ctx context.Context, origin geo.Region, p *pulled) error {
	ctx, cancel := context.WithTimeout(ctx, lagPatience)
	defer cancel()
	for _, c := range p.copies {
		c.stand(ctx)
	}
	var relays sync.WaitGroup
	defer relays.Wait()
	for _, region := range p.relays {
		relays.Go(func() { _ = mirror.AskEnds(ctx, k.Dialer, region, p.links) }) // the next pulse asks again
	}
	return mirror.AskEnds(ctx, k.Dialer, origin, p.links)
}

// Ended is where the origin of a log ended at a moment, as far as this node knows.
func (k *Keeper) Ended(ctx context.Context, id geo.CommitLog) (last geo.Offset, at time.Time, ok bool) {
	c := k.Node.CopyOf(id)
	if c == nil {
		return 0, time.Time{}, false
	}
	if !c.IsOrigin() {
		return c.Link.Ended()
	}
	if tail := c.Store.Tail(id); tail != nil && k.Config.Broker.Clustered() {
		if extent, seen := tail.Latest(); time.Since(seen) < lagLook {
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
