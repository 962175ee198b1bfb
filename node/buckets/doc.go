// Package buckets looks after the KV buckets that all regions have.
//
//	known := buckets.NewDefinitions(cfg, log)
//	keeper := buckets.New(buckets.Deps{Definitions: known, …})
//	go keeper.Run(ctx)
//	keeper.Hear(record) // of any region: a bucket as an order left it
//
// A bucket is a log that one region writes, its home. In every region NATS clients read it from what that
// region holds of the log, and what they put elsewhere the Keeper carries home, each key's puts in their order. The
// home decides, so that revisions and compare-and-set are the same everywhere. While it can't be reached, puts are
// refused with the reason.
//
// Whoever knows of a newer Definition goes by it. All methods may be called from any goroutine.
package buckets
