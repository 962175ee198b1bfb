package apiserver

import (
	"context"
	"errors"
	"testing"
	"time"

	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

// echoPorts reports the ports that it was asked to check.
func echoPorts(_ context.Context, to api.Ports) api.Connectivity {
	return api.Connectivity{Ports: api.Ports{Node: "here"}, At: time.Unix(1, 0), Tried: []api.Attempt{{Port: "NATS", Address: to.NATS, Problem: to.Node}}}
}

// Other callers could use it to scan the node's network.
func TestReachIsRestrictedToNodes(t *testing.T) {
	s := serve(t, orders("us-east", 1), func(cfg *Config) {
		cfg.Secrets = func() [][]byte { return [][]byte{[]byte("ours")} }
		api.Handle[api.CheckConnectivity](cfg.Handlers, echoPorts)
	})
	for name, login := range map[string]apiclient.Login{"node": {Secret: []byte("ours")}, "other key": {Secret: []byte("theirs")}, "somebody": {}} {
		c, err := login.Client(s.URL(), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		got, err := c.Reach(t.Context(), api.Ports{Region: "eu-west", Node: "a&b", NATS: "b:4222"})
		if name != "node" {
			if !errors.Is(err, api.ErrForbidden) || got.Tried != nil {
				t.Errorf("%s: %+v, %v", name, got, err)
			}
			continue
		}
		if err != nil || got.Node != "here" || len(got.Tried) != 1 || got.Tried[0] != (api.Attempt{Port: "NATS", Address: "b:4222", Problem: "a&b"}) {
			t.Errorf("%+v, %v", got, err)
		}
	}
}
