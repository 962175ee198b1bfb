package tenants_test

import (
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/users"
	"geomq/internal/testkit/must"
)

func TestConsumersPauseWhileTheirTeamMayNotReadTheLog(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	data := t.TempDir()
	b := withLogs(t, openBrokerIn(t, data, shop, bank))
	deliveries := map[string]*nats.Subscription{}
	for _, team := range []string{"shop", "bank"} {
		c := login(t, b, team)
		deliveries[team] = c.subscribe("deliveries")
		cfg := jetstream.ConsumerConfig{Durable: "reader", DeliverSubject: "deliveries", AckPolicy: jetstream.AckNonePolicy}
		must.Get(c.CreatePushConsumer(ctx, orders, cfg))(t)
		next(t, deliveries[team])
	}
	wantPausedAfter := func(offset uint64) {
		t.Helper()
		info := must.Get(login(t, b, "").PushConsumer(ctx, orders, "shop@reader"))(t).CachedInfo()
		if !info.Paused || info.Delivered.Stream != offset {
			t.Errorf("paused: %t after offset %d; want a pause after %d", info.Paused, info.Delivered.Stream, offset)
		}
	}

	revoked := users.Team{Name: "shop"}
	must.NoError(t, b.SetUsers(directory(t, revoked, bank)))
	login(t, b, "").wantStored("orders.second", 2)
	next(t, deliveries["bank"])
	wantPausedAfter(1)

	must.NoError(t, b.SetUsers(directory(t, shop, bank)))
	if m := next(t, deliveries["shop"]); m.Subject != "orders.second" {
		t.Errorf("the consumer resumed with %s", m.Subject)
	}

	// The users file may also change while the node is stopped.
	b.Close()
	b = openBrokerIn(t, data, revoked, bank)
	wantPausedAfter(2)
}
