package groups

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo/group"
	"geomq/internal/testkit"
)

// TestFetchWaitsForADelayedDelivery relays requests to a real consumer, and delays those that can
// receive a message, as a stalled broker does.
func TestFetchWaitsForADelayedDelivery(t *testing.T) {
	conn := consumerWithBacklog(t, "ORDERS", "BILLING", 100)
	_, err := conn.Subscribe("$JS.API.CONSUMER.MSG.NEXT.STALLED.BILLING", func(m *nats.Msg) {
		if !bytes.Contains(m.Data, []byte("max_bytes")) {
			time.Sleep(400 * time.Millisecond)
		}
		_ = conn.PublishRequest("$JS.API.CONSUMER.MSG.NEXT.ORDERS.BILLING", m.Reply, m.Data)
	})
	if err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, 20*time.Second, func(context.Context) error {
		member := &slowSender{}
		cfg := FetchConfig{
			Conn: conn, Subject: "fetch.",
			Target: func(string, string) FetchTarget {
				return FetchTarget{Group: &group.Definition{Ordered: true, MaxAckPending: 1}, Assigned: []string{"STALLED"}}
			},
			Sender: func() (Sender, error) { return member, nil },
		}
		cfg.answer(t.Context(), &nats.Msg{Subject: "fetch.BILLING", Reply: "member", Data: []byte(`{"expires":"0s"}`)})
		if len(member.received) != 2 {
			return fmt.Errorf("the member received only the result %s", member.received[0].Data)
		}
		return nil
	})
}
