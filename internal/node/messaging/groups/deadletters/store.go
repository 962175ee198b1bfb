package deadletters

import (
	"context"
	"sync"

	"geomq/geo"
	"geomq/internal/node/service"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
)

// Store writes, lists and republishes a region's dead letters.
type Store struct {
	*service.Shared
	Logs    *Logs
	Writer  Writer
	Regions peers.Reachability

	added sync.Map // a counter for each group
}

// Writer modifies the region's own logs.
type Writer interface {
	// Open returns an error if this node cannot modify the log now.
	Open(log *logs.Log) error
	// Publish publishes to a log as a client would.
	Publish(ctx context.Context, log *logs.Log, subject string, header, body []byte) error
	// Erase deletes entries in all regions.
	Erase(ctx context.Context, s lifecycle.Steps, log *logs.Log, reason string, gone geo.Ranges) error
}

// Log returns this region's dead-letter log for log, or nil.
func (st *Store) Log(log geo.LogName) *logs.Log {
	for _, l := range st.Workers.Logs() {
		if l.IsOrigin() && l.ID.Log == log.DeadLetterLog() && takes(&l.Config, log) {
			return l
		}
	}
	return nil
}
