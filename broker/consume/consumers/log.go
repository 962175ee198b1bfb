package consumers

import (
	"context"
	"errors"
	"fmt"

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
	Acked    = cursors.Acked
)

// ErrNoConsumer is returned if a consumer does not exist or does not belong to a group.
var ErrNoConsumer = cursors.ErrNoConsumer

// Log manages the group consumers of a CommitLog.
type Log struct {
	partClient
	admissions *gate.Admissions
	end        func(context.Context) (geo.Offset, error)
}

// Log returns the Log for id. end returns the log's newest offset.
func (m *Manager) Log(id geo.CommitLog, admissions *gate.Admissions, end func(context.Context) (geo.Offset, error)) Log {
	return Log{m.partOf(id), admissions, end}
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

// Consumers returns the log's group consumers by name.
func (l *Log) Consumers(ctx context.Context) (map[string]Consumer, error) {
	var all []Consumer
	err := l.retry(ctx, func() (err error) {
		all, err = l.cursors.Consumers(ctx)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the consumers of %s: %w", l.id, err)
	}
	found := make(map[string]Consumer, len(all))
	for _, c := range all {
		found[c.Name] = c
	}
	return found, nil
}

// Consumer returns the named group consumer, or ErrNoConsumer.
func (l *Log) Consumer(ctx context.Context, name string) (c Consumer, err error) {
	err = l.onCursor(ctx, name, func() (err error) {
		c, err = l.cursors.Consumer(ctx, name)
		return err
	})
	return c, l.wrap("look up", name, err)
}

// MakeConsumer creates a paused consumer without marks, or updates the existing one to cfg. It returns jsapi.ErrConflict if a
// consumer of that name does not belong to a group.
func (l *Log) MakeConsumer(ctx context.Context, cfg Config) (c Consumer, err error) {
	err = l.retry(ctx, func() (err error) {
		if c, err = l.cursors.Update(ctx, cfg); !errors.Is(err, ErrNoConsumer) {
			return err
		}
		l.admissions.Shut(l.consumer(cfg.Name))
		c, err = l.cursors.Create(ctx, cfg)
		return err
	})
	if errors.Is(err, cursors.ErrClient) {
		err = fmt.Errorf("%w: %s has a consumer %s that a client has created; convert it with: geomq group adopt %[3]s --log %s",
			jsapi.ErrConflict, l.id, cfg.Name, l.id.Log)
	}
	return c, l.wrap("create", cfg.Name, err)
}

// RemoveConsumer deletes the consumer of a group or a client, if it exists, and notifies waiting members.
func (l *Log) RemoveConsumer(ctx context.Context, name string) error {
	err := l.remove(ctx, name)
	if err != nil && !errors.Is(err, ErrNoConsumer) {
		return l.wrap("remove", name, err)
	}
	l.admissions.Admit(l.consumer(name)) // their requests now find no responders
	return nil
}

// PauseConsumer stops the deliveries of a group's or a client's consumer. Acknowledgements are still accepted.
func (l *Log) PauseConsumer(ctx context.Context, name string) error {
	l.admissions.Shut(l.consumer(name))
	err := l.onCursor(ctx, name, func() error { return l.cursors.Pause(ctx, name) })
	return l.wrap("pause", name, absentWithStream(err))
}

// ResumeConsumer resumes the deliveries of a group.
func (l *Log) ResumeConsumer(ctx context.Context, name string) error {
	l.admissions.Admit(l.consumer(name)) // first, because only the next step wakes the cursor
	err := l.onCursor(ctx, name, func() error { return l.cursors.Resume(ctx, name) })
	if err != nil {
		l.admissions.Shut(l.consumer(name))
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
