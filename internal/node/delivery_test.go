package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// returnMessages returns a group's messages from ORDERS@us-east, and returns the answer.
func returnMessages(t testing.TB, conn *nats.Conn, name string, messages []*nats.Msg) string {
	t.Helper()
	var replies []byte
	for _, m := range messages {
		replies = fmt.Appendln(replies, m.Reply)
	}
	return string(must.Get(conn.Request(group.ReturnSubject("ORDERS@us-east", name), replies, startTimeout))(t).Data)
}

// expectDeliveries fetches until it has one message for each wanted delivery count. It does not acknowledge them.
func (b fetcher) expectDeliveries(name, request string, want ...uint64) (messages []*nats.Msg) {
	b.t.Helper()
	for deadline := time.Now().Add(startTimeout); len(messages) < len(want) && time.Now().Before(deadline); {
		more, _ := b.receive(b.fetchRequest(name, request))
		messages = append(messages, more...)
	}
	var got []uint64
	for _, m := range messages {
		got = append(got, must.Get(m.Metadata())(b.t).NumDelivered)
	}
	if !slices.Equal(got, want) {
		b.t.Fatalf("%s received messages with the delivery counts %v, want %v", name, got, want)
	}
	return messages
}

func TestReturnedMessagesKeepTheirDeliveryCount(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	create := func(name string, maxDeliver int) {
		t.Helper()
		must.Get(0, w.createGroup("us-east", api.CreateGroupRequest{Name: name, Topic: "orders.>", Scope: group.Once, AckWait: time.Hour, MaxDeliver: maxDeliver}))(t)
	}
	create("READAHEAD", 0)
	create("TWICE", 2)
	create("ONCE", 1)
	b := w.newFetcher("us-east")
	b.publish(0, 0, 0, 0, 0, 0, 0, 0, 7, 8, 9)

	// After eight messages that do not match, a fetch of one message pulls all that follow.
	for range 3 {
		b.expectDeliveries("READAHEAD", `{"filter":"total > 5"}`, 1)
	}

	const all = `{"batch":3,"filter":"total > 5"}`
	messages := b.expectDeliveries("TWICE", all, 1, 1, 1)
	for _, want := range []uint64{1, 2} {
		for range 3 {
			returnMessages(t, b.conn, "TWICE", messages)
			messages = b.expectDeliveries("TWICE", all, want, want, want)
		}
		if want == 2 {
			break
		}
		for _, m := range messages {
			must.Get(0, m.Nak())(t)
		}
		messages = b.expectDeliveries("TWICE", all, 2, 2, 2)
	}
	if answer := returnMessages(t, b.conn, "ONCE", messages); !strings.Contains(answer, "is not the reply subject") {
		t.Errorf("returning another group's messages had the answer %q", answer)
	}

	// A message whose only delivery is returned must not become a dead letter.
	returnMessages(t, b.conn, "ONCE", b.expectDeliveries("ONCE", all, 1, 1, 1))
	b.expectDeliveries("ONCE", all, 1, 1, 1)
}

// Any broker may receive the request, but only the consumer's leader can take a delivery back.
func TestClusterReturnsMessagesAtTheConsumersLeader(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	must.Get(0, w.createGroup("eu-west", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, AckWait: time.Hour}))(t)
	w.publishRange(brokers[0], "orders.created.1", 1, 2)
	messages := w.newFetcher(brokers[0]).expectDeliveries("BILLING", `{"batch":2}`, 1, 1)
	for _, broker := range brokers {
		b := w.newFetcher(broker)
		for range 3 {
			returnMessages(t, b.conn, "BILLING", messages)
			messages = b.expectDeliveries("BILLING", `{"batch":2}`, 1, 1)
		}
	}
}

// A new group works on another origin's part only after that region has handed it over.
func TestPendingCountIncludesPartsThatHaveNotDelivered(t *testing.T) {
	t.Parallel()
	const each = 6
	regions := []geo.Region{"us-east", "eu-west"}
	w := newDeployment(t, nil, regions...)
	for _, region := range regions {
		w.publishRange(region, "orders.created.1", 1, each)
	}
	js := w.client("eu-west")
	awaitMessages(t, js, "ORDERS", 2*each)
	c := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "reader", AckWait: time.Hour}))(t)
	for left := 2*each - 1; left >= 0; left-- {
		var m jetstream.Msg
		testkit.Await(t, startTimeout, func(context.Context) (err error) {
			m, err = c.Next()
			return err
		})
		if pending := must.Get(m.Metadata())(t).NumPending; pending != uint64(left) {
			t.Fatalf("%s has the pending count %d, want %d", m.Data(), pending, left)
		}
	}
}

// A broker that forwards these requests to its leader still has the session of the deleted group.
func TestRecreatedConsumerServesItsFirstPullAtEveryBroker(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	w.publishRange(brokers[0], "orders.created.1", 1, 1)
	for _, at := range brokers {
		js := w.client(at)
		name := "reader-" + string(at) // this broker may not have read the deletion at the previous one yet
		for range 3 {
			var c jetstream.Consumer
			testkit.Await(t, startTimeout, func(ctx context.Context) (err error) {
				c, err = js.CreateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: name})
				return err
			})
			must.Get(c.Next(jetstream.FetchMaxWait(startTimeout)))(t)
			must.Get(0, js.DeleteConsumer(t.Context(), "ORDERS", name))(t)
		}
	}
}

// A broker that had not read a change would take the request that reverses it for a repetition, and report success.
func TestConsumerChangeIsVisibleAtTheBrokerThatForwardedIt(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	for i, at := range brokers {
		js := w.client(at)
		for round := range 10 {
			cfg := jetstream.ConsumerConfig{Durable: fmt.Sprintf("reader-%d-%d", i, round)}
			for _, cfg.Description = range []string{"created", "updated"} {
				testkit.Await(t, startTimeout, func(ctx context.Context) error {
					_, err := js.CreateOrUpdateConsumer(ctx, "ORDERS", cfg)
					return err
				})
			}
			c := must.Get(js.Consumer(t.Context(), "ORDERS", cfg.Durable))(t)
			if got := c.CachedInfo().Config.Description; got != "updated" {
				t.Errorf("%s after an update: the description is %q", at, got)
			}
			must.Get(js.PauseConsumer(t.Context(), "ORDERS", cfg.Durable, time.Now().Add(time.Hour)))(t)
			if !must.Get(c.Info(t.Context()))(t).Paused {
				t.Errorf("%s after a pause: the consumer is not paused", at)
			}
			if !must.Get(js.Consumer(t.Context(), "ORDERS@us-east", cfg.Durable))(t).CachedInfo().Paused {
				t.Errorf("%s after a pause: the group still delivers from ORDERS@us-east", at)
			}
			must.Get(js.ResumeConsumer(t.Context(), "ORDERS", cfg.Durable))(t)
			if must.Get(c.Info(t.Context()))(t).Paused {
				t.Errorf("%s after a resumption: the consumer is paused", at)
			}
			must.Get(js.UpdateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Description: cfg.Durable}))(t)
			if got := must.Get(js.Stream(t.Context(), "ORDERS"))(t).CachedInfo().Config.Description; got != cfg.Durable {
				t.Errorf("%s after an update of the stream: the description is %q, want %q", at, got, cfg.Durable)
			}
			must.Get(0, js.DeleteConsumer(t.Context(), "ORDERS", cfg.Durable))(t)
			if _, err := js.Consumer(t.Context(), "ORDERS", cfg.Durable); !errors.Is(err, jetstream.ErrConsumerNotFound) {
				t.Errorf("%s after a deletion: got %v, want consumer not found", at, err)
			}
		}
	}
}
