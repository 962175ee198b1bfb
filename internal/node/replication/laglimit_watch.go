package replication

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// LagPollInterval is how often other regions are queried for their last offsets.
	LagPollInterval = time.Second
	// storesPerLimit is how often a replica's last offset is stored while it advances by the limit. After a restart, the
	// backlog of an unreachable region can be overestimated by that fraction of the limit.
	storesPerLimit = 4
)

// Watch enforces the limit on the messages that would be lost with this region, until ctx is cancelled. The limit
// depends on the number of regions, and does not apply to a log that has only one.
func (l *LagLimiter) Watch(ctx context.Context) {
	defer l.release()
	limits := func() ([]configs.MaxUnreplicated, <-chan struct{}) {
		changed := l.Reconfigured()
		if limit := l.Current().MaxUnreplicated; limit.Entries > 0 {
			return []configs.MaxUnreplicated{limit}, changed
		}
		return nil, changed
	}
	sys.Supervise(ctx, limits, l.enforce)
}

func (l *LagLimiter) enforce(ctx context.Context, limit configs.MaxUnreplicated) {
	defer l.release()
	var ends *replicaEnds // nil unless this node leads the open log
	task := l.Task("enforce max_unreplicated")
	defer task.Report(ctx, nil)
	var th throttle
	last := time.Now()
	for ; sys.Sleep(ctx, LagPollInterval); l.refuse() {
		if !l.Opened() || !l.Leads.Load() {
			task.Report(ctx, nil)
			ends = nil
			th = throttle{}
			l.setDelay(0)
			continue
		}
		extent, err := l.Stored().Extent(ctx)
		task.Report(ctx, err)
		if err != nil {
			continue
		}
		if ends == nil {
			ends = newReplicaEnds(l.Log, l.controlLog)
		}
		others := l.OtherRegions()
		if !ends.update(others, ends.poll(ctx, others)) {
			continue
		}
		ends.store(uint64(limit.Entries) / storesPerLimit)
		copied := min(reached(ends.current, limit.Regions), extent.Last)
		backlog := extent.Epochs.Between(copied, extent.Last)
		if limit.Action == configs.ActionSlow {
			l.setDelay(th.step(extent.Last, extent.Last-geo.Offset(backlog), limit.Entries, time.Since(last)))
			last = time.Now()
		}
		allowed := uint64(limit.Entries)
		lagging := backlog > allowed
		if !lagging && l.Problem() != "" {
			// Hysteresis: the problem ends only when the backlog is down to half of the limit.
			lagging = backlog > allowed/2
		}
		text := ""
		if lagging {
			text = fmt.Sprintf("up to %d messages are in fewer than %d other regions, and max_unreplicated allows %d: see which links are lagging: geomq link ls", backlog, limit.Regions, allowed)
		}
		if l.set(text) {
			l.Event(control.LogUnreplicated, cmp.Or(text, "other regions have caught up"))
		}
	}
}

// release lifts the limit on this broker. After a change of leader, only the new one sees the backlog shrink.
func (l *LagLimiter) release() {
	l.set("")
	l.setDelay(0)
	l.refuse()
}

// refuse blocks producers while the backlog is too large, if the log's action is refuse.
func (l *LagLimiter) refuse() {
	reason := ""
	if l.Current().MaxUnreplicated.Action == configs.ActionRefuse {
		reason = l.refusal()
	}
	l.Gate.Close(logs.GateReplicas, reason)
}

// reached returns the highest offset that the given number of regions have.
func reached(ends map[geo.Region]geo.Offset, regions int) geo.Offset {
	var all []geo.Offset
	for _, end := range ends {
		all = append(all, end)
	}
	if regions > len(all) {
		return 0
	}
	slices.Sort(all)
	return all[len(all)-regions]
}
