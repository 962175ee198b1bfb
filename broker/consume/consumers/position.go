package consumers

import (
	"context"
	"errors"
	"fmt"

	"geomq/broker/consume/cursors"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
)

// PositionConsumer sets a paused consumer's state so that exactly the offsets in done are acknowledged. The messages in
// previous that are not done stay pending, with their delivery counts and timers.
//
// It returns the number of offsets in done that will be redelivered. That is 0 unless there are over two million other
// messages between them. A floor beyond the log's end is rejected with ErrBeyondEnd, because the consumer would skip future
// entries. An interrupted call can be repeated.
func (l *Log) PositionConsumer(ctx context.Context, name string, done group.Position, previous group.Snapshot) (redelivered uint64, err error) {
	end, err := l.end(ctx)
	if err == nil && done.Floor() > end {
		err = fmt.Errorf("%w: it ends at %d, before %d", logstore.ErrBeyondEnd, end, done.Floor())
	}
	var last geo.Offset
	if err == nil {
		err = l.onCursor(ctx, name, func() (err error) {
			last, err = l.cursors.Position(ctx, name, cursors.Target{Done: geo.Ranges(done), Previous: previous, End: end})
			return err
		})
	}
	if err != nil {
		return 0, l.wrap("set the position of", name, err)
	}
	return geo.Ranges(done.Without(group.UpTo(last))).Len(), nil
}

// SnapshotConsumer returns the current state of a consumer.
func (l *Log) SnapshotConsumer(ctx context.Context, name string) (state group.Snapshot, err error) {
	err = l.onCursor(ctx, name, func() (err error) {
		state, err = l.cursors.Snapshot(ctx, name)
		return err
	})
	return state, l.wrap("read the pending messages of", name, err)
}

// Acknowledge applies replies that members have sent to another consumer of the group. It returns the highest offset that
// the consumer has passed. Replies to later offsets have no effect.
func (l *Log) Acknowledge(ctx context.Context, name string, acks []group.Ack) (last geo.Offset, err error) {
	err = l.onCursor(ctx, name, func() (err error) {
		last, err = l.cursors.Acknowledge(ctx, name, acks)
		return err
	})
	return last, l.wrap("acknowledge messages at", name, err)
}

// AckedStamp returns a cheap value that changes whenever the result of Acked does. That of a running consumer also changes with
// its backlog. It is zero if the consumer is unavailable.
func (l *Log) AckedStamp(name string) Stamp {
	stamp, _ := l.cursors.Stamp(context.Background(), name)
	return stamp
}

// Acked returns a consumer's acknowledgement state, which is empty if the consumer does not exist. It does not wait for an election.
func (l *Log) Acked(name string) (Acked, error) {
	acked, err := l.cursors.Acked(context.Background(), name)
	if errors.Is(err, ErrNoConsumer) {
		return Acked{}, nil
	}
	return acked, l.wrap("read the acknowledgements of", name, err)
}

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
