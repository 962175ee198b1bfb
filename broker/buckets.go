package broker

import (
	"context"

	"geomq/broker/buckets"
	"geomq/geo"
)

// BucketState is what a bucket that all regions have shows here.
type BucketState = buckets.State

// Reserve keeps a bucket's name and topic from clients' own streams, Release lets them have both again.
func (b *Broker) Reserve(bucket geo.Bucket) { b.own.Take([]geo.Topic{bucket.Topic()}) }

// Release is Reserve's end.
func (b *Broker) Release(bucket geo.Bucket) { b.own.Release([]geo.Topic{bucket.Topic()}) }

// OpenBucket has NATS clients find a bucket that all regions have: it shows what lies here of a log, whose
// offsets are the revisions. Where it showed another log it is made anew. A bucket of that name which a client has
// made is a *ConflictError.
func (b *Broker) OpenBucket(ctx context.Context, log geo.CommitLog) error {
	return b.buckets.Open(ctx, log)
}

// CloseBucket takes it away from clients; its log stays.
func (b *Broker) CloseBucket(ctx context.Context, bucket geo.Bucket) error {
	return b.buckets.Close(ctx, bucket)
}

// CloseDivergedBucket is CloseBucket if this broker's replica of the bucket has stopped, and otherwise does nothing.
// OpenBucket then rebuilds the bucket from its log.
func (b *Broker) CloseDivergedBucket(ctx context.Context, bucket geo.Bucket) error {
	return b.engine.RepairDiverged(bucket.Stream(), func() error { return b.buckets.Remove(ctx, bucket.Stream()) })
}

// Bucket tells what a bucket shows; the error is OpenBucket's.
func (b *Broker) Bucket(ctx context.Context, bucket geo.Bucket) (BucketState, error) {
	return b.buckets.State(ctx, bucket)
}

// BucketStale reports whether a bucket has to be rebuilt, because its log was replaced or it holds a revision at
// one of the truncated offsets.
func (b *Broker) BucketStale(ctx context.Context, log geo.CommitLog, truncated geo.Ranges) (bool, error) {
	return b.buckets.Stale(ctx, log, truncated)
}

// PutRefusal is what a client gets for a put that nobody stores.
func PutRefusal(why string) []byte { return buckets.Refusal(why) }
