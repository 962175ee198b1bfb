package node

import (
	"context"
	"iter"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/groups"
	"geomq/internal/node/operations/logadmin"
	"geomq/internal/node/replication/controllog"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// rocketMQAdmin implements rocketmq.Admin.
type rocketMQAdmin struct {
	version  string
	shared   *service.Shared
	catalog  *catalog
	logAdmin *logadmin.Service
	groups   *groups.Coordinator
	audit    controllog.Archive
}

func (r rocketMQAdmin) Version() string                       { return r.version }
func (r rocketMQAdmin) Disk() api.Disk                        { return r.shared.Disk.Now() }
func (r rocketMQAdmin) Parts(log geo.LogName) []geo.CommitLog { return r.catalog.Parts(log) }

func (r rocketMQAdmin) Newest(ctx context.Context, q api.TraceQuery) iter.Seq2[*entry.Entry, error] {
	return r.logAdmin.Newest(ctx, q)
}

func (r rocketMQAdmin) OffsetAt(ctx context.Context, id geo.CommitLog, at time.Time) (geo.Offset, error) {
	log, err := r.logAdmin.Find(ctx, id.Stream())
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

func (r rocketMQAdmin) ResetGroup(ctx context.Context, user string, op api.ResetGroupRequest) error {
	began := time.Now()
	outcome, err := groups.Operations{Coordinator: r.groups}.ResetGroup(ctx, op, func(api.Step) {})
	if err != nil {
		return err
	}
	r.audit.RecordOperation(api.OperationRecord{
		Verb: op.Verb(), Region: r.shared.Config.Region, Name: op.Name, User: user, Reason: "requested at the RocketMQ listener",
		Began: began.UTC(), Seconds: time.Since(began).Seconds(), Done: true, Text: outcome.Text,
	})
	return nil
}
