package placement

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/jsapi"
	"geomq/geo"
	"geomq/geo/sleep"
)

// ErrCopies is returned by Move for a replicated log.
var ErrCopies = errors.New("not possible for a log with several copies")

// Config identifies the log and its dependencies.
type Config struct {
	ID geo.CommitLog
	// Broker is the name of the broker that API queries.
	Broker string
	API    *jsapi.Client
	// Neighbours returns the connected brokers, including this one.
	Neighbours func() ([]string, error)
	// Replicas returns the desired number of copies.
	Replicas  func() int
	Placement *server.Placement
	Change    func(context.Context, func(*server.StreamInfo) (server.StreamConfig, error)) error
	// OpenSeals sets the number of copies of the log's seals.
	OpenSeals func(ctx context.Context, copies int) error
}

// Log manages the placement of a CommitLog's copies.
type Log struct{ cfg Config }

// Of returns the Log for cfg.
func Of(cfg Config) Log { return Log{cfg} }

func pause(ctx context.Context, d time.Duration) error {
	if sleep.For(ctx, d) {
		return nil
	}
	return context.Cause(ctx)
}
