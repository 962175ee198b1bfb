package node_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// directBatch returns the responses to a direct get of several messages, as "STREAM SEQUENCE BODY", and the final status.
func directBatch(t *testing.T, nc *nats.Conn, stream, request string) string {
	t.Helper()
	inbox := must.Get(nc.SubscribeSync(nc.NewInbox()))(t)
	must.NoError(t, nc.PublishRequest("$JS.API.DIRECT.GET."+stream, inbox.Subject, []byte(request)))
	var text strings.Builder
	for {
		m := must.Get(inbox.NextMsg(startTimeout))(t)
		if status := m.Header.Get("Status"); status != "" {
			return text.String() + status + " " + m.Header.Get("Description")
		}
		fmt.Fprintf(&text, "%s %s %s, ", m.Header.Get(nats.JSStream), m.Header.Get(nats.JSSequence), m.Data)
	}
}

func TestDirectGetOfSeveralMessagesNeedsOnePart(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		c.Logs = []configs.Log{
			{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Aliases: []configs.Alias{{Name: "paid", Topics: []geo.Topic{"orders.paid"}}}},
			{Name: "CLICKS", Topics: []geo.Topic{"clicks.>"}, Queues: 2},
		}
	}, "us-east")
	w.publishRange("us-east", "orders.new", 1, 2)
	w.publishRange("us-east", "orders.paid", 3, 3)
	nc := w.client("us-east").Conn()
	for _, c := range []struct{ stream, request, want string }{
		{"ORDERS", `{"seq":2,"batch":5}`, "ORDERS 2 us-east 2, ORDERS 3 us-east 3, 204 EOB"},
		{"ORDERS", `{"multi_last":["orders.*"],"up_to_seq":1}`, "ORDERS 1 us-east 1, 204 EOB"},
		{"paid", `{"seq":1,"batch":5}`, "paid 3 us-east 3, 204 EOB"},
		{"paid", `{"multi_last":[">"]}`, "paid 3 us-east 3, 204 EOB"},
		{"CLICKS", `{"seq":1,"batch":5}`, "400 a direct get on CLICKS returns one message"},
	} {
		if got := directBatch(t, nc, c.stream, c.request); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s on %s returns %q, want %q", c.request, c.stream, got, c.want)
		}
	}
}

func TestOrderOfALogDoesNotPassALostMessage(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		c.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Queues: 2}}
	}, "us-east")
	w.publishRange("us-east", "orders.a", 1, 3)
	js := w.client("us-east")
	ack := must.Get(js.Publish(t.Context(), "orders.a", nil))(t)
	log := must.Get(w.nodes["us-east"].Broker().Lookup(t.Context(), must.Get(geo.ParseCommitLog(ack.Stream))(t)))(t)
	must.NoError(t, log.DeleteEntries(t.Context(), []geo.Offset{geo.Offset(ack.Sequence - 2)})) // without a record

	stream := must.Get(js.Stream(t.Context(), "ORDERS"))(t)
	var first *jetstream.RawStreamMsg
	testkit.Await(t, startTimeout, func(ctx context.Context) (err error) {
		first, err = stream.GetMsg(ctx, 1, jetstream.WithGetMsgSubject("orders.a"))
		return err
	})
	if string(first.Data) != "us-east 1" {
		t.Fatalf("the first message is %q", first.Data)
	}
	_, err := stream.GetMsg(t.Context(), first.Sequence+1, jetstream.WithGetMsgSubject("orders.a"))
	wantError(t, err, "is missing or corrupt")
}
