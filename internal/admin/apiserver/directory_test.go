package apiserver

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"geomq/geo/gateway"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/admin/apitest"
)

// A gateway with one seed node falls back to the nodes that it discovered.
func TestDirectorySurvivesLossOfSeedNode(t *testing.T) {
	t.Parallel()
	east, west := &node{}, &node{}
	eastServer, westServer := serve(t, east), serve(t, west)
	nodes := func(decided states.Decision) api.Status {
		region := func(name, admin string) api.Region {
			n := apitest.Peer(name, name+"-1")
			n.NATS, n.Admin = "nats://"+name+".example:4222", admin
			r := api.Region{Name: n.Region, Configured: true, Nodes: []api.Node{n}, Standing: states.Table(nil).Of(n.Region)}
			if n.Region == decided.Region {
				r.Standing = decided
			}
			return r
		}
		return api.Status{Regions: []api.Region{region("us-east", eastServer.URL()), region("eu-west", westServer.URL())}}
	}
	east.setStatus(nodes(states.Decision{}))
	west.setStatus(nodes(states.Decision{}))

	result := make(chan []gateway.Entry, 100)
	d := &apiclient.Directory{Join: []string{"127.0.0.1:1", eastServer.URL()}, Region: "us-east", Log: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	go d.Watch(ctx, func(entries []gateway.Entry) { result <- entries })
	await := func(what string, is func([]gateway.Entry) bool) {
		t.Helper()
		for {
			select {
			case entries := <-result:
				if is(entries) {
					return
				}
			case <-ctx.Done():
				t.Fatalf("timed out waiting for: %s", what)
			}
		}
	}
	await("both brokers", func(e []gateway.Entry) bool {
		return len(e) == 2 && e[0].Name == "eu-west/eu-west-1" && e[1].NATS == "us-east.example:4222" && e[1].Standing == gateway.Serving
	})
	eastServer.Close()
	west.setStatus(nodes(states.Decision{Region: "us-east", State: states.Down, Term: 1, StandIn: "eu-west"}))
	await("that us-east is down", func(e []gateway.Entry) bool { return e[1].Standing == gateway.Returning })
}

func TestNodeListsTheGatewaysThatPollIt(t *testing.T) {
	t.Parallel()
	server := serve(t, &node{})
	d := &apiclient.Directory{
		Join: []string{server.URL()},
		Log:  slog.New(slog.DiscardHandler),
		Self: func() api.Gateway { return api.Gateway{Address: "[::]:4222", Region: "east", Passthrough: true} },
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if err := d.Watch(ctx, func([]gateway.Entry) { cancel() }); err != nil {
		t.Fatal(err)
	}
	got := server.local().Gateways
	if len(got) != 1 || got[0].Address != "127.0.0.1:4222" || got[0].Region != "east" || !got[0].Passthrough {
		t.Errorf("the gateways are %+v", got)
	}
	if later := server.gateways.list(time.Now().Add(gatewayRetention + time.Second)); len(later) > 0 {
		t.Errorf("a silent gateway is still listed: %+v", later)
	}
}
