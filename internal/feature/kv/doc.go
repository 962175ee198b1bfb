// Package kv manages the KV buckets that are replicated to all regions.
//
//	known := kv.NewDefinitions(cfg, log)
//	m := kv.New(kv.Deps{Definitions: known, …})
//	go m.Run(ctx)
//	m.Apply(record) // a bucket definition from any region's control log
//
// A bucket is a log that one region writes, its home. NATS clients read from their region's replica. The Manager
// forwards puts from other regions to the home, in order for each key, so revisions and compare-and-set are consistent
// everywhere. While the home is unreachable, puts are rejected with an explanation.
//
// The newest Definition wins. All methods are safe for concurrent use.
package kv
