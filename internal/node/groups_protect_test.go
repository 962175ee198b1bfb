package node_test

import (
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

func TestClientsCannotReconfigureAGroupConsumer(t *testing.T) {
	t.Parallel()
	const stream = "ORDERS@us-east"
	w := newDeployment(t, func(c *configs.Config) { c.Logs = append(c.Logs, payments) }, "us-east")
	for name, scope := range map[string]group.Scope{"BILLING": group.Once, "CACHES": group.Everywhere} {
		if err := w.createGroup("us-east", api.CreateGroupRequest{Name: name, Topic: "orders.created.*", Scope: scope, MaxDeliver: 7}); err != nil {
			t.Fatal(err)
		}
	}
	check := func(name string) {
		t.Helper()
		js := w.client("us-east")
		domain, err := jetstream.NewWithDomain(js.Conn(), "us-east", jetstream.WithDefaultTimeout(testkit.RequestTimeout))
		if err != nil {
			t.Fatal(err)
		}
		for _, cfg := range []jetstream.ConsumerConfig{
			{Durable: name}, {Name: name}, {Durable: name, FilterSubject: "orders.created.*", MaxDeliver: 1, AckWait: time.Second},
		} {
			for _, js := range []jetstream.JetStream{js, domain} {
				if c, err := js.CreateOrUpdateConsumer(t.Context(), stream, cfg); err != nil || c.CachedInfo().Config.MaxDeliver != 7 {
					t.Errorf("%+v did not bind to the group's consumer: %v", cfg, err)
				}
			}
		}
		for _, cfg := range []jetstream.ConsumerConfig{
			{Durable: name, FilterSubject: "orders.paid"}, {Durable: name, FilterSubjects: []string{"orders.a", "orders.b"}},
			{Durable: name, HeadersOnly: true}, {Durable: name, AckPolicy: jetstream.AckNonePolicy},
		} {
			if _, err := js.CreateOrUpdateConsumer(t.Context(), stream, cfg); err == nil {
				t.Errorf("%+v was accepted", cfg)
			}
		}
		legacy := `{"stream_name":"` + stream + `","config":{"durable_name":"` + name + `","ack_policy":"explicit"}}`
		if _, err := js.Conn().Request("$JS.API.CONSUMER.DURABLE.CREATE."+stream+"."+name, []byte(legacy), nats.DefaultTimeout*10); err != nil {
			t.Error(err)
		}
		c, err := js.Consumer(t.Context(), stream, name)
		if err != nil {
			t.Fatal(err)
		}
		cfg := c.CachedInfo().Config
		got := []any{cfg.Durable, cfg.FilterSubject, cfg.MaxDeliver, cfg.AckWait, cfg.MaxAckPending, cfg.Metadata["geomq.life"] != ""}
		if want := []any{name, "orders.created.*", 7, time.Minute, 100, true}; !reflect.DeepEqual(got, want) {
			t.Errorf("the consumer has the settings %v, want %v", got, want)
		}
		c, err = js.CreateOrUpdateConsumer(t.Context(), "PAYMENTS@us-east", jetstream.ConsumerConfig{Durable: name, MaxDeliver: 2})
		if err != nil || c.CachedInfo().Config.MaxDeliver != 2 {
			t.Errorf("a consumer named %s on an unrelated log: %v", name, err)
		}
	}
	check("BILLING")
	check("CACHES")
	w.restart(func(*configs.Config) {}, "us-east")
	check("CACHES")

	if _, err := w.nodes["us-east"].Backend().DeleteGroup(t.Context(), api.DeleteGroupRequest{Name: "CACHES"}, func(api.Step) {}); err != nil {
		t.Fatal(err)
	}
	js := w.client("us-east")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := js.CreateConsumer(ctx, stream, jetstream.ConsumerConfig{Durable: "CACHES", FilterSubject: "orders.paid"})
		return err
	})
}
