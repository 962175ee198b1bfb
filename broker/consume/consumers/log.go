package consumers

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/consumers/driver"
	"geomq/broker/consume/consumers/legacy"
	"geomq/broker/log/gate"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// The types of package driver, for the users of a Log.
type (
	Config   = driver.Config
	Consumer = driver.Consumer
	Marks    = driver.Marks
	Stamp    = driver.Stamp
)

// ErrNoConsumer is returned if a consumer does not exist or does not belong to a group.
var ErrNoConsumer = driver.ErrNoConsumer

// OfGroup reports whether a consumer belongs to a consumer group.
func OfGroup(cfg *server.ConsumerConfig) bool { return driver.OfGroup(cfg) }

// Log manages the group consumers of a CommitLog.
type Log struct {
	drivers
	members *gate.HeldPulls
	end     func(context.Context) (geo.Offset, error)
}

// Log returns the Log for id. members holds back group members, and end returns the log's newest offset.
func (m *Manager) Log(id geo.CommitLog, members *gate.HeldPulls, end func(context.Context) (geo.Offset, error)) Log {
	return Log{m.driversOf(id), members, end}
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

// Consumers returns the log's group consumers by name.
func (l *Log) Consumers(ctx context.Context) (map[string]Consumer, error) {
	all, err := l.list(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the consumers of %s: %w", l.id, err)
	}
	found := make(map[string]Consumer, len(all))
	for _, c := range all {
		c.Cursor = c.Cursor || found[c.Name].Cursor // during a conversion, the JetStream consumer has the state
		found[c.Name] = l.withHeldPulls(c)
	}
	return found, nil
}

// Consumer returns the named group consumer, or ErrNoConsumer.
func (l *Log) Consumer(ctx context.Context, name string) (c Consumer, err error) {
	err = l.do(ctx, func(d driver.Driver) (err error) {
		if _, isLegacy := d.(legacy.Driver); isLegacy && l.isConverted() {
			return ErrNoConsumer
		}
		c, err = d.Consumer(ctx, name)
		return err
	})
	if err != nil {
		return Consumer{}, l.wrap("look up", name, err)
	}
	return l.withHeldPulls(c), nil
}

// MakeConsumer creates a paused consumer without marks, or updates the existing one to cfg. It returns ErrConflict if a
// consumer of that name does not belong to a group.
func (l *Log) MakeConsumer(ctx context.Context, cfg Config) (c Consumer, err error) {
	err = l.do(ctx, func(d driver.Driver) (err error) {
		c, err = d.Update(ctx, cfg)
		return err
	})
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

// RemoveConsumer deletes a consumer, if it exists, and notifies waiting members.
func (l *Log) RemoveConsumer(ctx context.Context, name string) error {
	err := l.do(ctx, func(d driver.Driver) error { return d.Remove(ctx, name) })
	if err != nil && !errors.Is(err, ErrNoConsumer) {
		return l.wrap("remove", name, err)
	}
	l.members.Admit(l.consumer(name)) // their requests now find no responders
	return nil
}

// PauseConsumer stops deliveries and holds back the members until ResumeConsumer. Acknowledgements are still accepted.
func (l *Log) PauseConsumer(ctx context.Context, name string) error {
	l.members.Shut(l.consumer(name))
	return l.setPaused(ctx, name, true)
}

// ResumeConsumer resumes deliveries and admits the members.
func (l *Log) ResumeConsumer(ctx context.Context, name string) error {
	err := l.setPaused(ctx, name, false)
	if err == nil {
		l.members.Admit(l.consumer(name))
	}
	return err
}

func (l *Log) setPaused(ctx context.Context, name string, paused bool) error {
	err := l.do(ctx, func(d driver.Driver) error { return d.SetPaused(ctx, name, paused) })
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		err = fmt.Errorf("%w: %w", ErrNoConsumer, err)
	}
	return l.wrap("pause or resume", name, err)
}

// MarkConsumer stores marks in a consumer's metadata.
func (l *Log) MarkConsumer(ctx context.Context, name string, marks Marks) error {
	err := l.do(ctx, func(d driver.Driver) error { return d.Mark(ctx, name, marks) })
	return l.wrap("mark", name, err)
}

// LimitConsumer keeps a consumer from delivering messages after an offset, or removes that limit if the offset is 0. Unless the
// consumer is a cursor, a limit must be renewed at least once a second.
func (l *Log) LimitConsumer(ctx context.Context, name string, through geo.Offset) error {
	if through > 0 {
		l.converting.limits.Store(name, through)
	} else {
		l.converting.limits.Delete(name)
	}
	err := l.do(ctx, func(d driver.Driver) error { return d.Limit(ctx, name, through) })
	return l.wrap("limit", name, err)
}

// Matching returns the first offsets in r whose subjects match topics, at most limit for each topic, and the offset through
// which it has searched. It reads this server's copy of the log.
func (l *Log) Matching(topics geo.Topics, r geo.Range, limit int) (found geo.Ranges, through geo.Offset, err error) {
	found, known := l.cursors.Matching(topics, r)
	if known && found.Len() < uint64(limit) {
		return found, r.Last, nil
	}
	if known && len(found) > 0 {
		r.First = found[0].First
	}
	return driver.Matching(l.manager.api, l.id, topics, r, limit)
}
