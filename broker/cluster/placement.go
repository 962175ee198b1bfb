package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// ErrCopies is returned by Move for a replicated log.
var ErrCopies = errors.New("not possible for a log with several copies")

// PlacementConfig identifies the log and its dependencies.
type PlacementConfig struct {
	streams.Stream
	ID geo.CommitLog
	// Broker is the name of the broker that API queries.
	Broker string
	API    *jsapi.Client
	// Neighbours returns the connected brokers, including this one.
	Neighbours func() ([]string, error)
	// Replicas returns the desired number of copies.
	Replicas  func() int
	Placement *server.Placement
	// OpenSeals sets the number of copies of the log's seals.
	OpenSeals func(ctx context.Context, copies int) error
}

// Placement manages the placement of a CommitLog's copies.
type Placement struct{ cfg PlacementConfig }

// NewPlacement returns the Placement for cfg.
func NewPlacement(cfg PlacementConfig) Placement { return Placement{cfg} }

func pause(ctx context.Context, d time.Duration) error {
	if sys.Sleep(ctx, d) {
		return nil
	}
	return context.Cause(ctx)
}
