package logs

import (
	"context"
	"errors"
	"fmt"

	"geomq/broker"
	"geomq/geo"
	"geomq/mirror"
	"geomq/node/ends"
)

// Store shows the broker to links the way package mirror wants to see it.
type Store struct {
	Broker *broker.Broker
	// Window is how many bytes a reader may have under way.
	Window int
	// Replicas is how many brokers keep a copy.
	Replicas func(geo.LogName) int
	// History is how many entries of each subject a log keeps; 0: all.
	History func(geo.LogName) int
	// Home is the broker that is to keep a sole copy.
	Home func(context.Context, geo.CommitLog) string
	// Creatable is nil where a replica may be made.
	Creatable func(geo.CommitLog) error
	Records   *Records
	Shelves   shelves
	// Tail is what is known of the end of a log of this region, nil for others'.
	Tail func(geo.CommitLog) *ends.Tail
}

// Held implements mirror.Holder: sources read patched blocks as they should be.
func (c *Store) Held(ctx context.Context, id geo.CommitLog) (mirror.HeldLog, error) {
	held, err := c.Lookup(ctx, id)
	if err != nil {
		return nil, err
	}
	return c.Shelves.serve(id, held), nil
}

// Open implements mirror.Replicas. A session begins without what one that was
// broken off while it made holes has left behind.
func (c *Store) Open(ctx context.Context, id geo.CommitLog) (mirror.Replica, error) {
	log, err := c.Lookup(ctx, id)
	if err != nil {
		return nil, err
	}
	return log, log.RemoveFillers(ctx)
}

func (c *Store) Lookup(ctx context.Context, id geo.CommitLog) (Stored, error) {
	log, err := c.Broker.Lookup(ctx, id)
	return c.Of(log), Translate(err)
}

// Of shows a stream with what is kept beside it.
func (c *Store) Of(log *broker.CommitLog) Stored { return Stored{log, c} }

// Create implements mirror.Replicas.
func (c *Store) Create(ctx context.Context, id geo.CommitLog, first geo.Offset, epochs geo.Epochs) (mirror.Replica, error) {
	if err := c.Creatable(id); err != nil {
		return nil, err
	}
	log, err := c.Broker.OpenReplica(ctx, broker.ReplicaConfig{
		ID: id, First: first, Epochs: epochs, Replicas: c.Replicas(id.Log), History: c.History(id.Log), Home: c.Home(ctx, id),
	})
	if err != nil {
		return nil, Translate(err)
	}
	return c.Of(log), nil
}

// Translate gives the broker's errors the names that links act on.
func Translate(err error) error {
	var conflict *broker.ConflictError
	switch {
	case errors.Is(err, broker.ErrNoLog):
		return fmt.Errorf("%w: %w", mirror.ErrNoLog, err)
	case errors.Is(err, broker.ErrFenced):
		return fmt.Errorf("%w: %w", mirror.ErrFenced, err)
	case errors.Is(err, broker.ErrSealed):
		return fmt.Errorf("%w: %w", mirror.ErrSealed, err)
	case errors.As(err, &conflict):
		return fmt.Errorf("%w: %w", mirror.ErrStream, err)
	}
	return err
}

// IsConflict tells whether a stream is there and isn't what it should be.
func IsConflict(err error) bool {
	var conflict *broker.ConflictError
	return errors.As(err, &conflict)
}
