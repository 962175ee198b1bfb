package private

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
)

// holder holds all acknowledgements.
type holder struct {
	held     chan HeldAck
	refusing atomic.Bool
}

func (h *holder) Enabled() bool { return true }

func (h *holder) Refusal() []byte {
	if h.refusing.Load() {
		return []byte(`{"error":{"code":503,"err_code":1,"description":"refused"}}`)
	}
	return nil
}

func (h *holder) Hold(ack HeldAck) bool {
	h.held <- ack
	return true
}

func TestTapHoldsAcknowledgements(t *testing.T) {
	for _, groupCommit := range []bool{false, true} {
		t.Run(fmt.Sprint("group commit ", groupCommit), func(t *testing.T) {
			const messages = 100
			s := newSyncedStream(t, jetstream.StreamConfig{}, false)
			h := &holder{held: make(chan HeldAck, 2*messages)}
			if err := (Tap{OwnInbox: "own.", Confirmer: h}).Install(s.Stream); err != nil {
				t.Fatalf("%v: update tap.go", err)
			}
			if groupCommit {
				if err := EnableGroupCommit(s.server, server.DEFAULT_GLOBAL_ACCOUNT, stream, nil); err != nil {
					t.Fatal(err)
				}
			}

			var futures []jetstream.PubAckFuture
			for i := range messages { // the second half are duplicates
				future, err := s.js.PublishAsync("events.a", nil, jetstream.WithMsgID(fmt.Sprint(i%(messages/2))))
				if err != nil {
					t.Fatal(err)
				}
				futures = append(futures, future)
			}
			var held []HeldAck
			for i := range messages {
				select {
				case ack := <-h.held:
					held = append(held, ack)
				case <-time.After(time.Minute):
					t.Fatalf("acknowledgement %d was not held: update confirm.go", i+1)
				}
			}

			// An error is not held, and follows the acknowledgements in the stream's queue.
			h.refusing.Store(true)
			if _, err := s.js.Publish(t.Context(), "events.a", nil); err == nil || !strings.HasSuffix(err.Error(), "refused") {
				t.Fatalf("a refused message got %v", err)
			}
			if pending := s.js.PublishAsyncPending(); pending != messages {
				t.Fatalf("%d of %d acknowledgements have escaped", messages-pending, messages)
			}

			for i, ack := range held {
				want := geo.Offset(i%(messages/2) + 1)
				ack.Send()
				select {
				case got := <-futures[i].Ok():
					if ack.Offset != want || got.Sequence != uint64(want) || got.Duplicate != (i >= messages/2) {
						t.Fatalf("message %d was held with the offset %d, and got %+v", i+1, ack.Offset, got)
					}
				case err := <-futures[i].Err():
					t.Fatal(err)
				case <-h.held:
					t.Fatal("a released acknowledgement was held again")
				}
			}
		})
	}
}
