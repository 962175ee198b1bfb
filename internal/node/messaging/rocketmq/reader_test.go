package rocketmq

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit/natstest"
)

// newSession returns a session with a plain server that has the empty stream ORDERS.
func newSession(t *testing.T) *session {
	broker := natstest.Start(t, &server.Options{DontListen: true, JetStream: true})
	nc := natstest.Connect(t, broker, nats.SyncQueueLen(16))
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Storage: jetstream.MemoryStorage}); err != nil {
		t.Fatal(err)
	}
	session := sessionOn(nc)
	session.js = js
	return session
}

// The broker may send a message just as a read is interrupted. The next read must return it, although no later message
// reveals the gap.
func TestReaderReturnsMessageThatArrivesAsReadEnds(t *testing.T) {
	s := newSession(t)
	r := &reader{stream: "ORDERS", next: 1}
	read := func(ctx context.Context) {
		if err := r.read(ctx, s, 1, func(*stored) {}); err != nil {
			t.Fatal(err)
		}
	}
	for offset := int64(1); offset <= 500; offset++ {
		if _, err := s.js.Publish(t.Context(), "ORDERS", nil); err != nil {
			t.Fatal(err)
		}
		interrupted, cancel := context.WithTimeout(t.Context(), time.Duration(offset%100)*time.Microsecond)
		if offset%2 == 0 {
			cancel()
		}
		read(interrupted)
		cancel()
		if r.next == offset {
			patient, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			read(patient)
			cancel()
		}
		if r.next != offset+1 {
			t.Fatalf("the reader has not returned offset %d", offset)
		}
	}
}

func TestIdleReaderKeepsItsConsumer(t *testing.T) {
	s := newSession(t)
	r := &reader{stream: "ORDERS", next: 1}
	for range 20 { // a stall of the machine may interrupt a read
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		err := r.read(ctx, s, 1, nil)
		cancel()
		if err == nil && r.consumer != "" {
			return
		}
	}
	t.Error("each read has deleted its consumer")
}
