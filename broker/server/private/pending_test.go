package private

import (
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit/must"
)

// A server that is elected marks itself as the consumer's leader, clears the pending messages, and releases the lock before it loads
// them. A snapshot of that state would count them as acknowledged.
func TestSnapshotRefusesALeaderThatHasNotLoadedItsState(t *testing.T) {
	s := newSyncedStream(t, jetstream.StreamConfig{}, false)
	c, err := s.js.CreateConsumer(t.Context(), stream, jetstream.ConsumerConfig{Durable: "c", AckWait: time.Hour})
	must.NoError(t, err)
	must.Get(s.js.Publish(t.Context(), "events.a", nil))(t)
	nextDelivery(t, c, 1)
	consumer := StoredConsumer{Stream: s.Stream, Name: "c"}
	if state, err := consumer.Snapshot(); err != nil || state.Last != 1 || len(state.Pending) != 1 {
		t.Fatalf("the state is %+v, %v", state, err)
	}

	r := must.Get(consumer.lockLeader())(t)
	close(*r.running)
	*r.running = nil
	*r.pending = nil
	r.mu.Unlock()
	if state, err := consumer.Snapshot(); !errors.Is(err, ErrNotLeader) {
		t.Errorf("the state is %+v, %v", state, err)
	}
}

func nextDelivery(t *testing.T, c jetstream.Consumer, count uint64) jetstream.Msg {
	t.Helper()
	m, err := c.Next()
	if err != nil {
		t.Fatalf("waiting for delivery %d: %v", count, err)
	}
	if meta, err := m.Metadata(); err != nil || meta.NumDelivered != count {
		t.Fatalf("got the delivery %+v, %v; want number %d", meta, err, count)
	}
	return m
}
