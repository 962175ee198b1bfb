package client

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
)

// withhold makes b refuse to serve a stream, as a slave does.
func (b *testBroker) withhold(stream string) {
	b.t.Helper()
	nc := b.region().nc
	_, err := nc.Subscribe("withheld.>", func(m *nats.Msg) {
		_ = m.Respond([]byte(`{"error":{"code":403,"err_code":19403,"description":"n2 is a slave: connect through a gateway"}}`))
	})
	if err == nil {
		err = nc.Flush()
	}
	if err == nil {
		err = b.server.GlobalAccount().AddMapping("$JS.API.CONSUMER.CREATE."+stream+".>", "withheld.>")
	}
	if err != nil {
		b.t.Fatal(err)
	}
}

// If every address is a slave, the error says so.
func TestFollowSkipsSlaves(t *testing.T) {
	slave, _ := twoOrigins(t)
	slave.withhold(east.Stream())
	slave.withhold(west.Stream())
	for name, once := range map[string]bool{"every entry": false, "each key once": true} {
		ctx, cancel := context.WithTimeout(t.Context(), deadline)
		defer cancel()
		cfg := FollowConfig{URL: slave.url(), Log: "ORDERS", Once: once, Max: 1}
		err := Follow(ctx, cfg, func(Received) error { return nil })
		if !errors.Is(err, ErrWithheld) || !strings.Contains(err.Error(), slave.url()) || !strings.Contains(err.Error(), "connect through a gateway") {
			t.Errorf("%s: %v", name, err)
		}
	}
	master, _ := twoOrigins(t)
	if got := follow(t, FollowConfig{URL: slave.url() + "," + master.url(), Log: "ORDERS", Max: 10}); len(got) != 2 {
		t.Errorf("%v", got)
	}
}
