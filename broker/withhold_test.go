package broker

import (
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/gate"
	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/internal/testkit"
)

// It covers every way of reading until the stream is released. The broker itself can still read it.
func TestClientsCannotReadWithheldStream(t *testing.T) {
	b := openBroker(t, testConfig(t, "eu-west"))
	l := openReplica(t, b, 1)
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 10))
	nc := connect(t, b)
	plain, err := testkit.JetStream(nc)
	if err != nil {
		t.Fatal(err)
	}
	domain, err := jetstream.NewWithDomain(nc, "eu-west", jetstream.WithDefaultTimeout(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	ways := func(js jetstream.JetStream) map[string]error {
		ctx := deadline(t)
		s, err := js.Stream(ctx, orders.Stream())
		if err != nil {
			t.Fatal(err)
		}
		_, get := s.GetMsg(ctx, 5)
		_, last := s.GetLastMsgForSubject(ctx, "orders.created.5")
		_, durable := s.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{Durable: "ME"})
		ordered, err := js.OrderedConsumer(ctx, orders.Stream(), jetstream.OrderedConsumerConfig{})
		if err == nil {
			_, err = ordered.Next()
		}
		return map[string]error{"get": get, "last": last, "durable": durable, "ordered": err}
	}
	const why = "this is a slave"
	for _, withheld := range [][]string{nil, {orders.Stream()}, {orders.Stream()}, nil} {
		if err := errors.Join(b.gate.Withhold(withheld, why), b.Block([]geo.Topic{"other.>"})); err != nil {
			t.Fatal(err)
		}
		b.gate.Admit([]geo.Topic{"other.>"}) // reorders the server's mappings
		for name, js := range map[string]jetstream.JetStream{"plain": plain, "domain": domain} {
			for way, err := range ways(js) {
				if (err != nil) != (withheld != nil) || err != nil && !strings.Contains(err.Error(), why) {
					t.Errorf("%s, %s, withheld %q: %v", name, way, withheld, err)
				}
			}
		}
		sameEntries(t, readTo(t, l, 1, 10), makeEntries(1, 10))
	}
	var refused *jetstream.APIError
	if err := b.gate.Withhold([]string{orders.Stream()}, why); err != nil {
		t.Fatal(err)
	}
	if _, err := plain.OrderedConsumer(deadline(t), orders.Stream(), jetstream.OrderedConsumerConfig{}); !errors.As(err, &refused) || refused.ErrorCode != gate.CodeWithheld {
		t.Errorf("got %v", err)
	}
}
