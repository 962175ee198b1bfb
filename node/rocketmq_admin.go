package node

import (
	"context"
	"iter"
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/feature/controllog"
	"geomq/internal/feature/groups"
	"geomq/internal/service/logs"
)

// rocketMQAdmin implements rocketmq.Admin.
type rocketMQAdmin struct{ n *Node }

func (r rocketMQAdmin) Version() string                       { return r.n.opts.Version }
func (r rocketMQAdmin) Disk() admin.Disk                      { return r.n.disk.Now() }
func (r rocketMQAdmin) Parts(log geo.LogName) []geo.CommitLog { return r.n.catalog.Parts(log) }

func (r rocketMQAdmin) Newest(ctx context.Context, q admin.TraceQuery) iter.Seq2[*entry.Entry, error] {
	return r.n.logAdmin.Newest(ctx, q)
}

func (r rocketMQAdmin) OffsetAt(ctx context.Context, id geo.CommitLog, at time.Time) (geo.Offset, error) {
	log, err := r.n.logAdmin.Find(ctx, id.Stream())
	if err != nil {
		return 0, err
	}
	extent, err := log.Extent(ctx)
	if err != nil || extent.Entries == 0 {
		return extent.Last + 1, err
	}
	older, err := logs.Before(ctx, log, extent, at)
	return older + 1, err
}

func (r rocketMQAdmin) ResetGroup(ctx context.Context, user string, op admin.ResetGroupRequest) error {
	began := time.Now()
	outcome, err := groups.Operations{Coordinator: r.n.groups}.ResetGroup(ctx, op, func(admin.Step) {})
	if err != nil {
		return err
	}
	audit := controllog.Archive{Recent: r.n.recent, Log: r.n.log, Recorder: r.n.events}
	audit.KeepOrder(admin.OperationRecord{
		Verb: op.Verb(), Region: r.n.cfg.Region, Name: op.Name, User: user, Reason: "requested at the RocketMQ listener",
		Began: began.UTC(), Seconds: time.Since(began).Seconds(), Done: true, Text: outcome.Text,
	})
	return nil
}
