package logs

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"geomq/broker"
	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/sys"
	"geomq/mirror"
)

// Store adapts the broker to the interfaces of package mirror.
type Store struct {
	Broker *broker.Broker
	// Window is how many bytes a reader may have in flight.
	Window     int
	Configured Configured
	Placement  Placement
	Tails      Tails
	Records    *Records
	// Parts, if not nil, returns the number of the node's logs.
	Parts func() int

	controlDamage controlDamage
	// deleting is held for reading while a replica has removed entries, and has yet to record that.
	deleting sync.RWMutex
}

// Placement chooses the broker that stores a log's only copy.
type Placement interface {
	BrokerFor(context.Context, geo.CommitLog) string
}

// Tails provides the cached extent of a log of this region, or nil for other regions' logs.
type Tails interface {
	TailOf(geo.CommitLog) *checkpoint.Tail
}

const (
	partsPerStretch = 100
	maxStretch      = 10
)

// IdleStretch returns how many times less often the periodic tasks of an idle log run, including the heartbeats of its links. It grows
// with the number of logs, so that idle ones cannot saturate a node.
func (s *Store) IdleStretch() int {
	if s == nil || s.Parts == nil {
		return 1
	}
	return min(max(s.Parts()/partsPerStretch, 1), maxStretch)
}

// Stretched returns the interval at which a log polls for something that all logs of the node may be waiting for.
func (s *Store) Stretched(interval time.Duration) time.Duration {
	return interval * time.Duration(s.IdleStretch())
}

// UntilIdleTick is like sys.UntilTick for a task of an idle log.
func (s *Store) UntilIdleTick(period time.Duration) time.Duration {
	return sys.UntilTick(period) + time.Duration(sys.SkippedTicks(s.IdleStretch()))*period
}

// Held implements mirror.Holder.
func (s *Store) Held(ctx context.Context, id geo.CommitLog) (mirror.HeldLog, error) {
	held, err := s.Lookup(ctx, id)
	if err != nil {
		return nil, err
	}
	if id.Compacted() { // a link would take damage for compaction
		held = held.Checked()
	}
	return held, nil
}

// Checked returns a Holder like s whose logs are those of Stored.Checked.
func (s *Store) Checked() mirror.Holder { return checkedHolder{s} }

type checkedHolder struct{ store *Store }

func (h checkedHolder) Held(ctx context.Context, id geo.CommitLog) (mirror.HeldLog, error) {
	held, err := h.store.Lookup(ctx, id)
	if err != nil {
		return nil, err
	}
	return held.Checked(), nil
}

// Open implements mirror.Replicas.
func (s *Store) Open(ctx context.Context, id geo.CommitLog) (mirror.Replica, error) {
	log, err := s.Lookup(ctx, id)
	if err != nil {
		return nil, err
	}
	return log, nil
}

func (s *Store) Lookup(ctx context.Context, id geo.CommitLog) (Stored, error) {
	log, err := s.Broker.Lookup(ctx, id)
	return s.Of(log), Translate(err)
}

// ProvisionalOf implements mirror.ProvisionalReplicas.
func (s *Store) ProvisionalOf(ctx context.Context, id geo.CommitLog) ([]geo.Deletion, error) {
	return s.Records.Provisional.All(ctx, id)
}

// Of combines a stream with its records.
func (s *Store) Of(log *broker.CommitLog) Stored { return Stored{CommitLog: log, Store: s} }

// Create implements mirror.Replicas.
func (s *Store) Create(ctx context.Context, id geo.CommitLog, first geo.Offset, epochs geo.Epochs) (mirror.Replica, error) {
	log, err := s.Broker.OpenReplica(ctx, logdef.ReplicaConfig{
		ID: id, First: first, Epochs: epochs, Replicas: s.Configured.Copies(id.Log), History: s.Configured.History(id.Log), Home: s.Placement.BrokerFor(ctx, id),
	})
	if err != nil {
		return nil, Translate(err)
	}
	return s.Of(log), nil
}

// Translate maps the broker's errors to those that links act on.
func Translate(err error) error {
	var conflict *jsapi.ConflictError
	switch {
	case errors.Is(err, broker.ErrNoLog):
		return fmt.Errorf("%w: %w", mirror.ErrNoLog, err)
	case errors.Is(err, jsapi.ErrFenced):
		return fmt.Errorf("%w: %w", mirror.ErrFenced, err)
	case errors.Is(err, logstore.ErrSealed):
		return fmt.Errorf("%w: %w", mirror.ErrSealed, err)
	case errors.As(err, &conflict):
		return fmt.Errorf("%w: %w", mirror.ErrStream, err)
	}
	return err
}

// IsConflict reports whether err means that a stream exists with an incompatible configuration.
func IsConflict(err error) bool {
	var conflict *jsapi.ConflictError
	return errors.As(err, &conflict)
}
