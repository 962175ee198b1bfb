package apiserver

import (
	"context"
	"errors"
	"testing"
	"time"

	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

// reaching is a node that echoes the ports it was asked to check.
type reaching struct{ *node }

func (reaching) Reach(_ context.Context, to api.Ports) api.Connectivity {
	return api.Connectivity{Ports: api.Ports{Node: "here"}, At: time.Unix(1, 0), Tried: []api.Attempt{{Port: "NATS", Address: to.NATS, Problem: to.Node}}}
}

// Other callers could use it to scan the node's network.
func TestReachIsRestrictedToNodes(t *testing.T) {
	s := serve(t, reaching{orders("us-east", 1)}, func(cfg *Config) { cfg.Secret = []byte("ours") })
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
