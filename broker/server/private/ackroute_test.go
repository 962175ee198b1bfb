package private

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"geomq/internal/testkit"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit/must"
)

func TestShortcutAcksBehaveAsRoutedOnes(t *testing.T) {
	const mapped = "API.ACK"
	s, js := startServer(t, t.TempDir())
	if err := ShortcutAcks(s.GlobalAccount(), mapped); err != nil {
		t.Fatalf("%v: update ackroute.go", err)
	}
	c, replies := pendingMessages(t, js, 4)
	conn := js.Conn()
	observer, err := conn.SubscribeSync("$JS.ACK." + stream + ".c.>")
	must.NoError(t, err)
	selective, err := conn.SubscribeSync("$JS.*.*.c.*.4.>") // by its stream sequence
	must.NoError(t, err)

	must.NoError(t, conn.Publish(mapped, nil)) // has no effect
	_, err = conn.RequestMsg(&nats.Msg{Subject: replies[2], Header: nats.Header{"K": {"v"}}, Data: []byte("+ACK")}, time.Minute)
	must.NoError(t, err)
	must.NoError(t, conn.Publish(replies[0], nil))
	awaitAcks(t, c, 1, 2)
	must.NoError(t, conn.Publish(replies[3], []byte("-NAK")))
	nextDelivery(t, c, 2)

	m, err := observer.NextMsg(time.Minute)
	must.NoError(t, err)
	if m.Subject != replies[2] || m.Reply == "" || m.Header.Get("K") != "v" || string(m.Data) != "+ACK" {
		t.Errorf("a subscriber received %+v", m)
	}
	if m, err := selective.NextMsg(time.Minute); err != nil || m.Subject != replies[3] {
		t.Errorf("a subscriber to the fourth message's acknowledgements received %+v, %v", m, err)
	}
	_, err = conn.Request("$JS.ACK."+stream+".deleted.1.1.1.1.0", nil, time.Minute)
	if !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("acknowledging to a missing consumer returned %v", err)
	}

	witness, err := conn.SubscribeSync(mapped)
	must.NoError(t, err)
	must.NoError(t, conn.Publish(replies[1], nil))
	if _, err := witness.NextMsg(time.Minute); err != nil {
		t.Errorf("the acknowledgement did not take the shortcut: %v", err)
	}
}

func TestShortcutAcksFollowSubscriptions(t *testing.T) {
	s, js := startServer(t, t.TempDir())
	must.NoError(t, s.GlobalAccount().AddMapping("$JS.ACK.S.>", "elsewhere.>")) // the shortcut's mapping precedes it
	must.NoError(t, ShortcutAcks(s.GlobalAccount(), "API.ACK"))
	conn := js.Conn()
	var subs []*nats.Subscription
	for _, subject := range []string{"$JS.ACK.S.a.>", "$JS.ACK.S.b.>", "$JS.ACK.*.a.*.*.*.*.*", "$JS.ACK.*.*.word.>", "$JS.ACK.*.*.*.2.>"} {
		subs = append(subs, must.Get(conn.SubscribeSync(subject))(t))
		for _, ack := range []string{"a.1.1.1.1.0", "b.1.1.1.1.0", "a.1.1.1.1.0", "a.word.1.1.1.0", "a.1.2.1.1.0"} {
			must.NoError(t, conn.Publish("$JS.ACK.S."+ack, nil))
		}
	}
	must.NoError(t, conn.Flush())
	for i, want := range []int{5 * 4, 4 * 1, 3 * 4, 2 * 1, 1} {
		if got, _, _ := subs[i].Pending(); got != want {
			t.Errorf("%s has received %d acknowledgements, want %d", subs[i].Subject, got, want)
		}
	}
}

// pendingMessages creates the consumer c, and returns the ack subjects of n messages that it has delivered.
func pendingMessages(t *testing.T, js jetstream.JetStream, n int) (c jetstream.Consumer, replies []string) {
	t.Helper()
	c, err := js.CreateConsumer(t.Context(), stream, jetstream.ConsumerConfig{Durable: "c", AckWait: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	for range n {
		if _, err := js.Publish(t.Context(), "events.a", nil); err != nil {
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
