package private

import (
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
)

// voters grant a reservation to the messages of all subjects but events.exempt.
type voters struct {
	exhausted chan struct{} // signalled when the stream asks although it has used the reservation

	mu     sync.Mutex
	last   geo.Offset
	raised chan struct{}
}

func (v *voters) reservation(subject string, next geo.Offset) (bool, <-chan struct{}) {
	if subject == "events.exempt" {
		return true, nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.raised != nil && next > v.last {
		v.exhausted <- struct{}{}
	}
	return next <= v.last, v.raised
}

// set replaces the reservation. A nil channel makes it final.
func (v *voters) set(last geo.Offset, raised chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	close(v.raised)
	v.last = last
	v.raised = raised
}

func TestStreamStopsAtItsReservation(t *testing.T) {
	t.Parallel()
	s := newSyncedStream(t, jetstream.StreamConfig{}, false)
	v := &voters{exhausted: make(chan struct{}, 10), last: 100, raised: make(chan struct{})}
	if err := EnableGroupCommit(s.server, server.DEFAULT_GLOBAL_ACCOUNT, stream, v.reservation); err != nil {
		t.Fatal(err)
	}
	var messages []*nats.Msg
	for range 8 * maxCommit {
		messages = append(messages, &nats.Msg{Subject: "events.burst"})
	}
	replies := s.publishTogether(t, append(messages, &nats.Msg{Subject: "events.exempt", Reply: "reply.last"}))
	stopsAt := func(reserved geo.Offset) geo.Offset {
		t.Helper()
		select {
		case <-v.exhausted:
		case <-time.After(30 * time.Second):
			t.Fatalf("the stream did not stop at offset %d, and ends at %d", reserved, EndOf(s.store))
		}
		end := EndOf(s.store)
		if end < reserved || end >= reserved+maxCommit {
			t.Fatalf("I4: the stream ends at %d, and the reservation at %d", end, reserved)
		}
		return end
	}
	stopsAt(100)
	v.set(3000, make(chan struct{}))
	end := stopsAt(3000)

	// The lease ends. The waiting messages are dropped, and the fence's own message follows at once.
	v.set(3000, nil)
	reply, err := replies.NextMsg(30 * time.Second)
	if err != nil {
		t.Fatal(err)
	}
	if got := acknowledgedOffset(reply.Data, 0); got != end+1 {
		t.Errorf("I4: the exempt message has offset %d, want %d", got, end+1)
	}
}
