// Package logs gives a node's features access to the region's logs: the broker's streams (Store, Stored), the records
// stored beside them (Records), and the reason for each offset that has no entry.
//
//	held, err := store.Lookup(ctx, id)
//	for e, err := range logs.Entries(ctx, held, geo.Range{First: 1, Last: 100}) { … }
//
// The package is safe for concurrent use. No stream state is cached: each call queries the broker, so a Stored remains
// valid when its log's leader changes. Broker errors are translated to those that links act on, such as
// mirror.ErrNoLog.
package logs
