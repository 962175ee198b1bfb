package master

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/vote"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

// maxOffset is above any offset that a log will reach.
const maxOffset = geo.Offset(1) << 62

// replicas provides links with a slave's copies of the region's own logs. Each copy is a fenced origin in
// restore mode, so nothing has to be rewritten when the slave becomes master.
type replicas struct {
	*logs.Store
	log *ownLog
}

// Open implements mirror.Replicas.
func (r replicas) Open(ctx context.Context, id geo.CommitLog) (mirror.Replica, error) {
	held, err := r.Store.Lookup(ctx, id)
	if err != nil {
		return nil, err
	}
	return r.ready(ctx, held)
}

// Create implements mirror.Replicas.
func (r replicas) Create(ctx context.Context, id geo.CommitLog, first geo.Offset, epochs geo.Epochs) (mirror.Replica, error) {
	cfg, err := r.log.Deps.Workers.OriginConfig(r.log.Log)
	if err != nil {
		return nil, err
	}
	cfg.First, cfg.Epochs = first, epochs
	log, err := r.Store.Broker.OpenOrigin(ctx, cfg)
	if err != nil {
		return nil, logs.Translate(err)
	}
	return r.ready(ctx, r.Of(log))
}

func (r replicas) ready(ctx context.Context, held logs.Stored) (mirror.Replica, error) {
	if _, err := held.Fence(ctx); err != nil {
		return nil, err
	}
	if err := held.BeginRestore(ctx, maxOffset); err != nil {
		return nil, err
	}
	return replica{held, r.log.election}, nil
}

// replica rejects entries from masters that this node has promised not to follow.
type replica struct {
	logs.Stored
	election *Election
}

// Append implements mirror.Replica. At this point the copy has its source's epochs.
func (r replica) Append(ctx context.Context, last geo.Offset, applied func(geo.Offset)) (mirror.Appender, error) {
	extent, err := r.Extent(ctx)
	if err != nil {
		return nil, err
	}
	if epoch := extent.Epochs.Latest().Number; !r.election.Accepts(epoch) {
		return nil, fmt.Errorf("%s is waiting for the next master's epoch: epoch %d has been superseded", r.ID(), epoch)
	}
	return r.Stored.Append(ctx, last, applied)
}

// Link returns the link by which a slave copies one of the region's own logs. cfg holds the settings common to all
// links.
func (o *ownLogs) Link(log *logs.Log, cfg mirror.LinkConfig) *mirror.Link {
	cfg.To, cfg.Replicas = geo.Region(o.Config.Node), replicas{log.Store, o.of(log)}
	return mirror.NewLink(cfg)
}

// settleInterval is the interval at which a slave checks whether its copy has caught up.
const settleInterval = 200 * time.Millisecond

// Settle records that a slave's copy is complete: it has no unexplained holes, and has reached an offset at which the
// master's log ended since the copy was started or rebuilt. Under load the lag may never be zero.
func (o *ownLogs) Settle(ctx context.Context, log *logs.Log) {
	l := o.of(log)
	task := log.Task("record that its copy is complete")
	var goal geo.Offset // the master's last offset when this copy began to follow it
	for sys.Sleep(ctx, settleInterval) {
		if l.verified() {
			task.Report(ctx, nil)
			goal = 0
			continue
		}
		s := l.Link.Status()
		if !s.Fresh || !s.Origin || s.State != mirror.StateStreaming {
			goal = 0
			continue
		}
		if goal == 0 {
			goal = s.Head.Last
		}
		if s.Applied < goal {
			continue
		}
		task.Report(ctx, l.settleIfComplete(ctx))
	}
}

func (l *ownLog) settleIfComplete(ctx context.Context) error {
	held, err := l.Lookup(ctx)
	if err != nil {
		return err
	}
	missing, err := held.Unexplained(ctx)
	if err != nil || len(missing) > 0 {
		return err
	}
	return l.DataDir.SettleReplica(ctx, l.ID)
}

func (l *ownLog) settled() bool {
	safe, unclean := l.DataDir.Marker.TailSafe(l.ID.Stream())
	return safe || checkpoint.CauseOf(unclean) == checkpoint.HandedOver
}

// verified is like settled, but also requires that the volume cannot have been reverted to a snapshot since.
func (l *ownLog) verified() bool {
	return l.settled() && l.DataDir.Marker.Unverified(l.ID.Stream()).IsZero()
}

// maxLag is the lag up to which a copy counts as up to date. Under load it always lags.
const maxLag = 2_000

// wasInSync reports whether this node's copy has caught up with the master at some point, and nothing has invalidated that
// since. It is true if there has never been a master.
func (l *ownLog) wasInSync() bool {
	s := l.Link.Status()
	end := masterEnd(&s)
	if s.Skipped.Without(geo.Range{First: s.Applied + 1, Last: end}).Len() > maxLag {
		return false
	}
	if l.settled() || l.election.Status().Voted == (vote.Term{}) {
		return true
	}
	return !s.HeadAt.IsZero() && s.Applied >= max(s.Head.Last, end)
}
