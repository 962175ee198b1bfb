package broker

import (
	"context"

	"geomq/broker/access/tenants"
	"geomq/geo"
)

// Buckets returns the streams through which clients read multi-region buckets.
func (b *Broker) Buckets() *tenants.Buckets { return b.buckets }

// serveBuckets starts to answer the reads of the buckets whose logs are on this broker, and the checks of other brokers.
func (b *Broker) serveBuckets() error {
	b.buckets = tenants.NewBuckets(tenants.BucketsConfig{
		Broker: b.cfg.Name, API: b.api, Logs: b.store, Reader: b.reader, DirectGets: b.directGets, Neighbours: b.Neighbours, Remove: b.removeMirror,
	})
	for _, id := range b.store.Parts() {
		bucket, _, isBucket := id.Log.Bucket()
		if !isBucket {
			continue
		}
		if err := b.buckets.Serve(bucket); err != nil {
			return err
		}
	}
	if !b.cfg.clustered() {
		return nil
	}
	return b.buckets.ServeChecks()
}

// CloseDivergedBucket removes a bucket's stream if this broker's replica of it has stopped, and otherwise does nothing.
// Opening the bucket then rebuilds it from its log.
func (b *Broker) CloseDivergedBucket(ctx context.Context, bucket geo.Bucket) error {
	return b.engine.RepairDiverged(bucket.Stream(), func() error { return b.removeMirror(ctx, bucket.Stream()) })
}
