package admin

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"geomq/geo/gateway"
	"geomq/geo/states"
)

// A gateway with one seed node falls back to the nodes that it discovered.
func TestDirectorySurvivesLossOfSeedNode(t *testing.T) {
	t.Parallel()
	east, west := &node{}, &node{}
	eastServer, westServer := serve(t, east), serve(t, west)
	nodes := func(decided states.Decision) Status {
		region := func(name, admin string) Region {
			n := peer(name, name+"-1")
			n.NATS, n.Admin = "nats://"+name+".example:4222", admin
			r := Region{Name: n.Region, Nodes: []Node{n}, Standing: states.Table(nil).Of(n.Region)}
			if n.Region == decided.Region {
				r.Standing = decided
			}
			return r
		}
		return Status{Regions: []Region{region("us-east", eastServer.URL()), region("eu-west", westServer.URL())}}
	}
	east.setStatus(nodes(states.Decision{}))
	west.setStatus(nodes(states.Decision{}))

	result := make(chan []gateway.Entry, 100)
	d := &Directory{Join: []string{"127.0.0.1:1", eastServer.URL()}, Region: "us-east", Log: slog.New(slog.DiscardHandler)}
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
