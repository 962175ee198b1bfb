package consumers

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/log/gate"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// The types of package cursors, for the users of a Log.
type (
	Config   = cursors.ConsumerConfig
	Consumer = cursors.Consumer
	Marks    = cursors.Marks
	Stamp    = cursors.Stamp
)

// ErrNoConsumer is returned if a consumer does not exist or does not belong to a group.
var ErrNoConsumer = cursors.ErrNoConsumer

// OfGroup reports whether a consumer belongs to a consumer group.
func OfGroup(cfg *server.ConsumerConfig) bool { return cursors.OfGroup(cfg) }

// Log manages the group consumers of a CommitLog.
type Log struct {
	part
	members *gate.HeldPulls
	end     func(context.Context) (geo.Offset, error)
}

// Log returns the Log for id. members holds back group members, and end returns the log's newest offset.
func (m *Manager) Log(id geo.CommitLog, members *gate.HeldPulls, end func(context.Context) (geo.Offset, error)) Log {
	return Log{m.partOf(id), members, end}
}

// wrap adds the operation and its consumer to an error, which may be nil.
func (l *Log) wrap(operation, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s the consumer %s of %s: %w", operation, name, l.id, err)
}

func (l *Log) consumer(name string) gate.Consumer {
	return gate.Consumer{Stream: l.id.Stream(), Name: name}
}

// withHeldPulls adds the requests that wait for their admission.
func (l *Log) withHeldPulls(c Consumer) Consumer {
	key := l.consumer(c.Name)
	c.Shut = l.members.Holds(key)
	c.Waiting = c.Inside + l.members.Present(key)
	return c
}

// Consumers returns the log's group consumers by name. It does not wait for an import.
func (l *Log) Consumers(ctx context.Context) (map[string]Consumer, error) {
	all, err := l.list(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the consumers of %s: %w", l.id, err)
	}
	found := make(map[string]Consumer, len(all))
	for _, c := range all {
		found[c.Name] = l.withHeldPulls(c)
	}
	return found, nil
}

// Consumer returns the named group consumer, or ErrNoConsumer.
func (l *Log) Consumer(ctx context.Context, name string) (c Consumer, err error) {
	err = l.onCursor(ctx, name, func() (err error) {
		c, err = l.cursors.Consumer(ctx, name)
		return err
	})
	if err != nil {
		return Consumer{}, l.wrap("look up", name, err)
	}
	return l.withHeldPulls(c), nil
}

// MakeConsumer creates a paused consumer without marks, or updates the existing one to cfg. It returns ErrConflict if a
// consumer of that name does not belong to a group.
func (l *Log) MakeConsumer(ctx context.Context, cfg Config) (Consumer, error) {
	c, err := l.update(ctx, cfg)
	switch {
	case errors.Is(err, ErrNoConsumer):
		l.members.Shut(l.consumer(cfg.Name))
		c, err = l.create(ctx, cfg)
	case errors.Is(err, jsapi.ErrConflict):
		l.members.Admit(l.consumer(cfg.Name)) // its clients must not wait for the group's assignment
	}
	if err != nil {
		return Consumer{}, l.wrap("create", cfg.Name, err)
	}
	return l.withHeldPulls(c), nil
}

// RemoveConsumer deletes the consumer of a group or a client, if it exists, and notifies waiting members.
func (l *Log) RemoveConsumer(ctx context.Context, name string) error {
	err := l.remove(ctx, name)
	if err != nil && !errors.Is(err, ErrNoConsumer) {
		return l.wrap("remove", name, err)
	}
	l.members.Admit(l.consumer(name)) // their requests now find no responders
	return nil
}

// PauseConsumer stops deliveries and holds back the members until ResumeConsumer. Acknowledgements are still accepted.
// It also pauses a JetStream consumer, which cannot be resumed before its import.
func (l *Log) PauseConsumer(ctx context.Context, name string) error {
	l.members.Shut(l.consumer(name))
	pauseCursor := func() error { return l.cursors.SetPaused(ctx, name, true) }
	err := cursorOr(ctx, pauseCursor, func() error { return l.jetStream.Pause(ctx, name) })
	return l.wrap("pause", name, absentWithStream(err))
}

// ResumeConsumer resumes deliveries and admits the members.
func (l *Log) ResumeConsumer(ctx context.Context, name string) error {
	err := l.onCursor(ctx, name, func() error { return l.cursors.SetPaused(ctx, name, false) })
	if err == nil {
		l.members.Admit(l.consumer(name))
	}
	return l.wrap("resume", name, absentWithStream(err))
}

// absentWithStream makes the error for a missing stream wrap ErrNoConsumer.
func absentWithStream(err error) error {
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return fmt.Errorf("%w: %w", ErrNoConsumer, err)
	}
	return err
}

// MarkConsumer stores marks in a consumer's metadata.
func (l *Log) MarkConsumer(ctx context.Context, name string, marks Marks) error {
	err := l.onCursor(ctx, name, func() error { return l.cursors.Mark(ctx, name, marks) })
	return l.wrap("mark", name, err)
}

// LimitConsumer keeps a consumer from delivering messages after an offset, or removes that limit if the offset is 0.
func (l *Log) LimitConsumer(ctx context.Context, name string, through geo.Offset) error {
	err := l.onCursor(ctx, name, func() error { return l.cursors.Limit(ctx, name, through) })
	return l.wrap("limit", name, err)
}
