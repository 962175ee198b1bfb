package broker

import (
	"context"

	"geomq/broker/access/tenants"
	"geomq/geo"
)

// Buckets returns the streams through which clients read multi-region buckets.
func (b *Broker) Buckets() tenants.Buckets {
	return tenants.Buckets{API: b.api, Remove: b.removeAuxiliary}
}

// CloseDivergedBucket removes a bucket's stream if this broker's replica of it has stopped, and otherwise does nothing.
// Opening the bucket then rebuilds it from its log.
func (b *Broker) CloseDivergedBucket(ctx context.Context, bucket geo.Bucket) error {
	return b.engine.RepairDiverged(bucket.Stream(), func() error { return b.removeAuxiliary(ctx, bucket.Stream()) })
}
