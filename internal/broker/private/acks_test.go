package private

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// pendingMessages creates the consumer c, and returns the ack subjects of n messages that it has delivered.
func pendingMessages(t *testing.T, s syncedStream, n int) (c jetstream.Consumer, replies []string) {
	t.Helper()
	c, err := s.js.CreateConsumer(t.Context(), stream, jetstream.ConsumerConfig{Durable: "c", AckWait: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	for range n {
		if _, err := s.js.Publish(t.Context(), "events.a", nil); err != nil {
			t.Fatal(err)
		}
		replies = append(replies, nextDelivery(t, c, 1).Reply())
	}
	return c, replies
}

func awaitAcks(t *testing.T, c jetstream.Consumer, floor uint64, pending int) {
	t.Helper()
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		info, err := c.Info(ctx)
		if err == nil && (info.AckFloor.Stream != floor || info.NumAckPending != pending) {
			err = fmt.Errorf("the ack floor is %d with %d pending messages, want %d with %d", info.AckFloor.Stream, info.NumAckPending, floor, pending)
		}
		return err
	})
}

func TestAcksReachOnlyAnUnobservedConsumer(t *testing.T) {
	s := newSyncedStream(t, jetstream.StreamConfig{}, false)
	c, replies := pendingMessages(t, s, 4)
	acks, err := AcksOf(s.server.GlobalAccount())
	if err != nil {
		t.Fatalf("%v: update acks.go", err)
	}
	const prefix = "$JS.ACK." + stream + ".c."
	if !acks.Enqueue(prefix, []string{replies[0], replies[2]}) {
		t.Fatal("the consumer's subscription was not found: update acks.go")
	}
	awaitAcks(t, c, 1, 2)

	conn := s.js.Conn()
	for _, queue := range []string{"", "observers"} {
		observer, err := conn.QueueSubscribeSync(prefix+">", queue)
		if err != nil || conn.Flush() != nil {
			t.Fatal(err, conn.LastError())
		}
		if acks.Enqueue(prefix, replies[1:2]) {
			t.Errorf("an acknowledgement bypassed a subscriber in the queue group %q", queue)
		}
		if err := observer.Unsubscribe(); err != nil {
			t.Fatal(err)
		}
	}
}
