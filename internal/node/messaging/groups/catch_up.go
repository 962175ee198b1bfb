package groups

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

// A region can skip a copy only if it has the other one, and knows that the group has processed that. After an outage it has
// neither, so it catches up before it delivers. All these waits are bounded, and then risk a duplicate.

const (
	// catchUpTimeout limits the wait for the local replicas of other origins to reach the group's positions.
	catchUpTimeout = 10 * time.Second
	// downOriginTimeout replaces it if the origin is down. It gives a link time to find the messages in a third region.
	downOriginTimeout = 2 * time.Second
	// reconnectTimeout limits the wait for another region's positions. After a cut, one region may reconnect later than another.
	reconnectTimeout = 5 * time.Second
)

// CatchUp blocks until this node has the other regions' positions, and the messages of some logs that groups have processed there.
func (c *Coordinator) CatchUp(ctx context.Context, names []geo.LogName) {
	definitions := c.Positions.Definitions()
	var holders []geo.Region
	consumers := map[*logs.Log][]*group.Definition{}
	for _, log := range c.Workers.Logs() {
		if log.IsOwn() || !slices.Contains(names, log.ID.Log) {
			continue
		}
		holders = append(holders, log.ID.Origin)
		for _, g := range definitions {
			if !g.Deleted && g.Scope == group.Once && serves(log, g) {
				consumers[log] = append(consumers[log], g)
			}
		}
	}
	if len(consumers) == 0 {
		return
	}
	began := time.Now()
	c.fetchPositionsOf(ctx, holders)
	goals := map[geo.CommitLog]geo.Offset{}
	for log, on := range consumers {
		for _, g := range on {
			goals[log.ID] = max(goals[log.ID], c.Positions.shareOf(g, log.ID).LastProcessed())
		}
	}
	sys.Poll(ctx, quickInterval, func() bool { return !c.awaitsReplicas(ctx, c.Log, goals, partEnds{}, began) })
	// The workers pause the groups that other regions have taken over, and the indexes read the parts at other brokers.
	sys.Sleep(ctx, 2*roundInterval)
}

func (c *Coordinator) fetchPositionsOf(ctx context.Context, regions []geo.Region) {
	ctx, cancel := context.WithTimeout(ctx, reconnectTimeout)
	defer cancel()
	table, _ := c.Regions.States()
	var fetching sync.WaitGroup
	for _, region := range c.Settings.Current().Regions {
		stopped := table.Of(region).StandIn != region && slices.Contains(c.Regions.Silent(), region)
		if region != c.Config.Region && slices.Contains(regions, region) && !stopped {
			fetching.Go(func() { c.sync.fetchPositions(ctx, region) })
		}
	}
	fetching.Wait()
}

// partEnds caches the last offsets of local parts, for one round.
type partEnds map[geo.CommitLog]geo.Offset

// awaitsReplicas reports whether a wait for local parts to reach these offsets must continue.
func (c *Coordinator) awaitsReplicas(ctx context.Context, logger *slog.Logger, goals map[geo.CommitLog]geo.Offset, ends partEnds, began time.Time) bool {
	var missing []geo.CommitLog
	for id, goal := range goals {
		if _, known := ends[id]; !known && goal > 0 {
			offsets, _ := c.OffsetsOf(ctx, id) // an unavailable part lacks all messages
			ends[id] = offsets.Last
		}
		if ends[id] < goal {
			missing = append(missing, id)
		}
	}
	if len(missing) == 0 {
		return false
	}
	waited := time.Since(began)
	if waited < downOriginTimeout || (waited < catchUpTimeout && slices.ContainsFunc(missing, c.mayGrow)) {
		return true
	}
	logger.Warn("a consumer group has processed messages that were not replicated here: it cannot skip their duplicates", "logs", missing)
	return false
}

// OffsetsOf returns the offsets of a part in this region.
func (c *Coordinator) OffsetsOf(ctx context.Context, id geo.CommitLog) (geo.Range, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	held, err := c.lookupPart(ctx, id)
	if err != nil {
		return geo.Range{}, err
	}
	extent, err := held.Extent(ctx)
	return extent.Range(), err
}

// mayGrow reports whether the local copy of a log can be expected to receive more entries.
func (c *Coordinator) mayGrow(id geo.CommitLog) bool {
	log := c.Workers.Find(id)
	noOrigin := log != nil && log.NoOrigin()
	if table, _ := c.Regions.States(); !noOrigin && table.Of(id.Origin).State != states.Down {
		return true
	}
	if log == nil || log.Link == nil {
		return false
	}
	link := log.Link.Status()
	return link.State == mirror.StateStreaming && link.Head.Last > link.Applied
}

// otherOrigins returns the parts that may have copies of the messages in a log.
func otherOrigins(log *groupLog) (parts []geo.CommitLog) {
	for _, other := range log.coord.Workers.Logs() {
		if other.ID.Log == log.ID.Log && other.ID.Origin != log.ID.Origin {
			parts = append(parts, other.ID)
		}
	}
	return parts
}

// awaitsOtherOrigins is called before a consumer starts. It reports whether the local replicas still lack messages that the group
// has processed, and whose copies the consumer must skip.
func (w *logWorker) awaitsOtherOrigins(ctx context.Context, g *group.Definition, state *consumer) bool {
	if g.Scope != group.Once {
		return false
	}
	goals := map[geo.CommitLog]geo.Offset{}
	for _, id := range otherOrigins(w.groupLog) {
		goals[id] = w.coord.Positions.shareOf(g, id).LastProcessed()
	}
	if state.awaitedAt.IsZero() {
		state.awaitedAt = time.Now()
	}
	if w.coord.awaitsReplicas(ctx, w.Logger.With("group", g.Name), goals, w.ends, state.awaitedAt) {
		return true
	}
	state.awaitedAt = time.Time{}
	return false
}
