// Package buckets creates the streams through which NATS clients access multi-region KV buckets.
//
//	b := buckets.Buckets{API: api, Remove: remove}
//	err := b.Open(ctx, log) // KV_conf mirrors the local copy of KV1=conf@us-east
//
// Each stream mirrors the local copy of the bucket's log, so revisions equal the log's offsets in every region. It
// holds only derived data and is rebuilt whenever it is wrong. Open is idempotent, but must not be called concurrently
// for one bucket.
package buckets
