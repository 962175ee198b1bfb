// Package buckets makes the streams in which NATS clients find the KV buckets that all regions have.
//
//	b := buckets.Buckets{API: api, Remove: remove}
//	err := b.Open(ctx, log, replicas) // KV_conf shows what this region holds of KV1=conf@us-east
//
// Such a stream is a mirror of the bucket's log as it lies here, so that revisions are the log's offsets, in
// every region the same. It has nothing of its own: whenever it isn't what it should be it is made anew. Open
// may be called again at any time, by one goroutine per bucket.
package buckets
