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

// ErrCopies goes to who moves the sole copy of a log of which there are several.
var ErrCopies = errors.New("not possible for a log of several copies")

// Config says which log is looked after.
type Config struct {
	ID geo.CommitLog
	// Broker is the name of the one that is asked, by API.
	Broker string
	API    *jsapi.Client
	// Neighbours are the brokers that this one is connected to, itself included.
	Neighbours func() ([]string, error)
	// Replicas is how many copies there are to be.
	Replicas  func() int
	Placement *server.Placement
	Change    func(context.Context, func(*server.StreamInfo) (server.StreamConfig, error)) error
	// OpenSeals has so many brokers keep the log's seals.
	OpenSeals func(ctx context.Context, copies int) error
}

// Log is a CommitLog whose copies are placed.
type Log struct{ cfg Config }

// Of is the log of a Config.
func Of(cfg Config) Log { return Log{cfg} }

func pause(ctx context.Context, d time.Duration) error {
	if sleep.For(ctx, d) {
		return nil
	}
	return context.Cause(ctx)
}
