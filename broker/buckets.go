package broker

import (
	"context"

	"geomq/geo"
	"geomq/internal/broker/embedded"
	"geomq/internal/broker/tenants"
)

// BucketState is the local state of a multi-region bucket.
type BucketState = tenants.BucketState

// bucketStreams provides the Broker's methods for multi-region buckets.
type bucketStreams struct {
	buckets tenants.Buckets
	own     *tenants.ClientStreams
	engine  *embedded.Server
}

// Reserve prevents clients' own streams from using a bucket's name and topic.
func (b *bucketStreams) Reserve(bucket geo.Bucket) { b.own.Reserve([]geo.Topic{bucket.Topic()}) }

// Release undoes Reserve.
func (b *bucketStreams) Release(bucket geo.Bucket) { b.own.Release([]geo.Topic{bucket.Topic()}) }

// OpenBucket makes a multi-region bucket available to NATS clients, as a mirror of the local copy of log. The log's
// offsets are the revisions. A bucket that mirrored another log is rebuilt. If a client has created a bucket of that
// name, the error is a *ConflictError.
func (b *bucketStreams) OpenBucket(ctx context.Context, log geo.CommitLog) error {
	return b.buckets.Open(ctx, log)
}

// CloseBucket removes the bucket's stream and keeps its log.
func (b *bucketStreams) CloseBucket(ctx context.Context, bucket geo.Bucket) error {
	return b.buckets.Close(ctx, bucket)
}

// CloseDivergedBucket is CloseBucket if this broker's replica of the bucket has stopped, and otherwise does nothing.
// OpenBucket then rebuilds the bucket from its log.
func (b *bucketStreams) CloseDivergedBucket(ctx context.Context, bucket geo.Bucket) error {
	return b.engine.RepairDiverged(bucket.Stream(), func() error { return b.buckets.Remove(ctx, bucket.Stream()) })
}

// Bucket returns a bucket's local state. The errors are those of OpenBucket.
func (b *bucketStreams) Bucket(ctx context.Context, bucket geo.Bucket) (BucketState, error) {
	return b.buckets.State(ctx, bucket)
}

// BucketStale reports whether a bucket has to be rebuilt, because its log was replaced or it holds a revision at
// one of the truncated offsets.
func (b *bucketStreams) BucketStale(ctx context.Context, log geo.CommitLog, truncated geo.Ranges) (bool, error) {
	return b.buckets.Stale(ctx, log, truncated)
}

// PutRefusal returns the error response for a put that was not stored.
func PutRefusal(why string) []byte { return tenants.BucketRefusal(why) }
