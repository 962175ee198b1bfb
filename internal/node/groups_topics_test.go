package node_test

import (
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// The regions restart one after the other, so us-east first delivers a topic that its own file does not have yet.
func TestConsumerReceivesATopicThatIsAddedToItsLog(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, nil, "us-east", "eu-west")
	consumers := map[string]struct {
		filter, next string
		topics       geo.Topics
	}{
		"all":    {"", "refunds.made", geo.Topics{"orders.>", "refunds.>"}},
		"made":   {"*.made", "refunds.made", geo.Topics{"orders.made", "refunds.made"}},
		"orders": {"orders.>", "orders.made", geo.Topics{"orders.>"}},
	}
	js := w.client("us-east")
	for name, c := range consumers {
		must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: name, FilterSubject: c.filter}))(t)
	}
	addTopic := func(c *configs.Config) { c.Logs[0].Topics = []geo.Topic{"orders.>", "refunds.>"} }
	for _, region := range []geo.Region{"eu-west", "us-east"} {
		w.restart(addTopic, region)
		w.publishRange(region, "refunds.made", 1, 1)
		w.publishRange(region, "orders.made", 1, 1)
		js := w.client("us-east")
		for name, c := range consumers {
			if m := w.nextMessage(js, "ORDERS@"+string(region), name); m.Subject() != c.next {
				t.Errorf("%s receives %s from %s, want %s", name, m.Subject(), region, c.next)
			}
		}
	}
	for name, c := range consumers {
		if got := w.nodes["us-east"].Definition(name).Filter(); !slices.Equal(got, c.topics) {
			t.Errorf("the group %s consumes %s, want %s", name, got, c.topics)
		}
	}
}

func TestConsumerReceivesATopicThatIsAddedToItsAlias(t *testing.T) {
	t.Parallel()
	withAlias := func(topics ...geo.Topic) func(*configs.Config) {
		return func(c *configs.Config) { c.Logs[0].Aliases = []configs.Alias{{Name: "sales", Topics: topics}} }
	}
	w := newDeployment(t, withAlias("orders.made"), "us-east")
	js := w.client("us-east")
	must.Get(js.CreateConsumer(t.Context(), "sales", jetstream.ConsumerConfig{Durable: "all"}))(t)
	must.Get(js.CreateConsumer(t.Context(), "sales", jetstream.ConsumerConfig{Durable: "made", FilterSubject: "orders.made"}))(t)
	w.reload(withAlias("orders.made", "orders.paid"), "us-east")
	for _, subject := range []string{"orders.other", "orders.paid", "orders.made"} {
		w.publishRange("us-east", subject, 1, 1)
	}
	must.WaitFor(t, time.Minute, "both topics of the alias", func() bool {
		c, err := js.Consumer(t.Context(), "sales", "all")
		return err == nil && c.CachedInfo().NumPending == 2
	})
	for name, want := range map[string]string{"all": "orders.paid", "made": "orders.made"} {
		if m := w.nextMessage(js, "sales", name); m.Subject() != want {
			t.Errorf("%s receives %s, want %s", name, m.Subject(), want)
		}
	}
}
