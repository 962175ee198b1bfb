package node

import (
	"context"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/operations/logadmin"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// bucketNode implements kv.Node.
type bucketNode struct{ *planner }

func (b bucketNode) Start(bucket geo.Bucket, log configs.Log, id geo.CommitLog) {
	for _, w := range b.workers.all() {
		if of, _, is := w.ID.Log.Bucket(); is && of == bucket && w.ID != id {
			b.workers.drop(w.ID)
		}
	}
	if _, named := b.shared.Configured.Named(id.Log); !named || len(b.workers.all()) == 0 {
		return // deleted, or started later by plan
	}
	if id.Origin == b.shared.Config.Region {
		if err := b.shared.Broker.Block(log.Topics); err != nil { // until it is open
			b.shared.Log.Error("could not block writes to a bucket until it is open", "log", log.Name, "error", err)
		}
	}
	b.components.queues.StartGeneration(id.Origin, logs.Generation{Log: log.Name})
}

func (b bucketNode) Remove(ctx context.Context, id geo.CommitLog, through geo.Offset, why string) error {
	b.dropWorker(id)
	held, err := b.shared.Store.Lookup(ctx, id)
	if err != nil {
		return err
	}
	last, err := held.Fence(ctx)
	if err == nil && last > through {
		_, _, err = b.shared.Records.CopyReadable(ctx, held, geo.Range{First: through + 1, Last: last}, why, nil)
	}
	if err != nil {
		return err
	}
	return retiredNode(b).Remove(ctx, id)
}

func (b bucketNode) Close(ctx context.Context, id geo.CommitLog, why string) error {
	log := b.workers.Find(id)
	if log == nil {
		return nil
	}
	return logadmin.Retire(ctx, log, why)
}

func (b bucketNode) Create(ctx context.Context, log configs.Log, id geo.CommitLog, like geo.Extent) (logs.Stored, error) {
	cfg := b.workerWithoutLink(id, log).originConfig()
	cfg.Fenced = true
	cfg.First = like.First
	cfg.Epochs = like.Epochs
	created, err := b.shared.Broker.OpenOrigin(ctx, cfg)
	return b.shared.Store.Of(created), err
}

func (b bucketNode) Settle(id geo.CommitLog, end geo.Offset) error {
	return b.shared.DataDir.Settle(id, end)
}

func (b bucketNode) Blocked(id geo.CommitLog) string {
	w := b.workers.of(id)
	if w == nil || w.Link == nil {
		return ""
	}
	if s := w.Link.Status(); s.State == mirror.StateHalted {
		return s.Reason
	}
	why, _, _ := w.copy.WaitReason()
	return why
}
