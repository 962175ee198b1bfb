package node_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func TestConsumerSettingsAreHonouredOrRefused(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	js := w.client("us-east")
	filters := func(n, length int) (subjects []string) {
		for i := range n {
			subjects = append(subjects, fmt.Sprintf("orders.%0*d.>", length, i))
		}
		return subjects
	}
	for name, cfg := range map[string]jetstream.ConsumerConfig{
		"short": {AckWait: 20 * time.Millisecond, MaxAckPending: 50_000},
		"steps": {AckWait: 5 * time.Millisecond, BackOff: []time.Duration{5 * time.Millisecond, time.Second}, MaxAckPending: 1},
		"fleet": {AckWait: time.Minute, FilterSubjects: filters(256, 90), MaxAckPending: 1},
	} {
		cfg.Durable = name
		must.Get(js.CreateConsumer(t.Context(), "ORDERS", cfg))(t)
		got := must.Get(js.Consumer(t.Context(), orders.Stream(), name))(t).CachedInfo().Config
		if got.AckWait != cfg.AckWait || got.MaxAckPending != cfg.MaxAckPending || len(got.BackOff) != len(cfg.BackOff) {
			t.Errorf("%s has the ack wait %s, the backoff %v and the limit %d on a part", name, got.AckWait, got.BackOff, got.MaxAckPending)
		}
	}
	for want, cfg := range map[string]jetstream.ConsumerConfig{
		"limit of 1000000":    {MaxAckPending: group.MaxAckPending + 1},
		"1ms to 365 days":     {AckWait: time.Microsecond},
		"256 filter subjects": {FilterSubjects: filters(257, 3)},
		"the limit is 61440":  {FilterSubjects: filters(256, 200)},
	} {
		cfg.Durable = "refused"
		if _, err := js.CreateConsumer(t.Context(), "ORDERS", cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a refusal with %q", err, want)
		}
	}
}

// A member holds more messages than a handover carries, and moves to another region and back.
func TestHandoverWithManyPendingMessagesLosesNone(t *testing.T) {
	t.Parallel()
	const total = group.MaxCarried + 3000
	w := newDeployment(t, nil, "us-east", "eu-west")
	cfg := jetstream.ConsumerConfig{Durable: "billing", AckWait: time.Hour, MaxAckPending: 2 * total}
	var mu sync.Mutex
	replies := map[string]string{} // by body
	// receive consumes without acknowledging until n different messages have arrived on that connection.
	receive := func(js jetstream.JetStream, n int) {
		seen := map[string]bool{}
		consumer := must.Get(js.CreateOrUpdateConsumer(t.Context(), "ORDERS", cfg))(t)
		must.Get(consumer.Consume(func(m jetstream.Msg) {
			mu.Lock()
			defer mu.Unlock()
			seen[string(m.Data())] = true
			replies[string(m.Data())] = m.Reply()
		}))(t)
		testkit.Await(t, time.Minute, func(context.Context) error {
			mu.Lock()
			defer mu.Unlock()
			if len(seen) < n {
				return fmt.Errorf("%d of %d messages have arrived", len(seen), n)
			}
			return nil
		})
	}
	w.send("us-east", numbers(1, total))
	east := w.client("us-east")
	receive(east, total)
	east.Conn().Close()
	west := w.client("eu-west")
	receive(west, total-group.MaxCarried) // those that were not carried
	west.Conn().Close()
	east = w.client("us-east")
	receive(east, total-group.MaxCarried)

	floor := func(g api.Group) (floor int) {
		for _, part := range g.Parts {
			floor += int(part.Floor)
		}
		return floor
	}
	w.awaitGroup(t, "us-east", "billing", func(g api.Group) bool { return floor(g) == 0 })
	mu.Lock()
	for _, reply := range replies {
		must.NoError(t, east.Conn().Publish(reply, nil))
	}
	mu.Unlock()
	w.awaitGroup(t, "us-east", "billing", func(g api.Group) bool { return floor(g) == total })
}
