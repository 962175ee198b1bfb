package consumers

import (
	"context"
	"errors"
	"fmt"

	"geomq/broker/consume/consumers/driver"
	"geomq/broker/consume/cursors"
	"geomq/broker/log/storage"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
)

// PositionConsumer sets a paused consumer's state so that exactly the offsets in done are acknowledged. The messages in
// previous that are not done stay pending, with their delivery counts and timers.
//
// It returns the number of offsets in done that will be redelivered. For a cursor, that is 0 unless other messages between them
// exceed MaxAckPending. A floor beyond the log's end is rejected with ErrBeyondEnd, because the consumer would skip future
// entries. An interrupted call can be repeated.
func (l *Log) PositionConsumer(ctx context.Context, name string, done group.Position, previous group.Snapshot) (redelivered uint64, err error) {
	end, err := l.end(ctx)
	if err == nil && done.Floor() > end {
		err = fmt.Errorf("%w: it ends at %d, before %d", storage.ErrBeyondEnd, end, done.Floor())
	}
	var last geo.Offset
	if err == nil {
		err = l.do(ctx, func(d driver.Driver) (err error) {
			last, err = d.Position(ctx, name, driver.Target{Done: geo.Ranges(done), Previous: previous, End: end})
			return err
		})
	}
	if err != nil {
		return 0, l.wrap("set the position of", name, err)
	}
	return geo.Ranges(done.Without(group.UpTo(last))).Len(), nil
}

// ResetConsumer is PositionConsumer for all offsets up to floor.
func (l *Log) ResetConsumer(ctx context.Context, name string, floor geo.Offset) error {
	_, err := l.PositionConsumer(ctx, name, group.UpTo(floor), group.Snapshot{})
	return err
}

// SnapshotConsumer returns the current state of a consumer.
func (l *Log) SnapshotConsumer(ctx context.Context, name string) (state group.Snapshot, err error) {
	err = l.do(ctx, func(d driver.Driver) (err error) {
		state, err = d.Snapshot(ctx, name)
		return err
	})
	return state, l.wrap("read the pending messages of", name, err)
}

// Acknowledge applies replies that members have sent to another consumer of the group. It returns the highest offset that
// the consumer has passed. Replies to later offsets have no effect.
func (l *Log) Acknowledge(ctx context.Context, name string, acks []group.Ack) (last geo.Offset, err error) {
	err = l.do(ctx, func(d driver.Driver) (err error) {
		last, err = d.Acknowledge(ctx, name, acks)
		return err
	})
	return last, l.wrap("acknowledge messages at", name, err)
}

// AckedStamp returns a cheap value that changes whenever the result of Acked does. That of a running cursor also changes with
// its backlog.
func (l *Log) AckedStamp(name string) Stamp {
	if stamp, err := l.cursors.Stamp(context.Background(), name); err == nil {
		return stamp
	}
	return Stamp{File: l.legacy.AckedStamp(name)}
}

// Acked reads a consumer's acknowledgement state, which is empty for an unused consumer. In a cluster, this server must
// have a copy of the log.
func (l *Log) Acked(name string) (Acked, error) {
	l.converting.RLock()
	defer l.converting.RUnlock()
	acked, err := l.cursors.Acked(context.Background(), name)
	if l.isAbsent(err) || errors.Is(err, cursors.ErrConverting) {
		return l.legacy.Acked(name)
	}
	return acked, l.wrap("read the state of", name, err)
}

// ProbeConsumer makes a JetStream consumer give up on the entries that have reached the delivery limit. A cursor does so by
// itself.
func (l *Log) ProbeConsumer(name string) error { return l.legacy.Probe(name) }

// AckGivenUp acknowledges a dead-lettered entry, so that the consumer stops tracking it.
func (l *Log) AckGivenUp(ctx context.Context, name string, o geo.Offset) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	subject := fmt.Sprintf("$JS.ACK.%s.%s.1.%d.1.1.0", l.id.Stream(), name, o)
	if _, err := l.manager.api.Conn.RequestWithContext(ctx, subject, nil); err != nil {
		return fmt.Errorf("acknowledge offset %d of %s for %s: %w", o, l.id, name, err)
	}
	return nil
}
