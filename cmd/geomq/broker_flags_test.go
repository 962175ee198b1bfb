package main

import (
	"strings"
	"testing"

	"geomq/geo/states"
	"geomq/internal/admin/api"
)

// A slave accepts no messages. In a cluster, any broker may be used.
func TestCommandsConnectToTheMaster(t *testing.T) {
	st := &api.Status{
		Regions: []api.Region{{Name: "us-east", Nodes: []api.Node{
			{Name: "us-east-1", NATS: "nats://a", Answering: true}, {Name: "us-east-2", NATS: "nats://b", Answering: true},
		}}},
		Logs: []api.Log{{Region: "us-east", Mode: "sync", Copies: []api.Copy{{Node: "us-east-2", Master: true}, {Node: "us-east-1"}}}},
	}
	for want, election := range map[string]*api.Election{"nats://b": {Term: 1}, "nats://a,nats://b": nil} {
		st.Logs[0].Election = election
		if got, err := brokersOf(st, "us-east"); err != nil || got.url != want {
			t.Errorf("election %v: %q, %v, want %q", election, got.url, err, want)
		}
	}
}

// The brokers themselves cannot tell a publisher that the region is drained.
func TestDrainedRegionIsExplained(t *testing.T) {
	for state, want := range map[states.State]string{states.Up: "", states.Returning: "", states.Drained: "geomq failback us-east"} {
		st := &api.Status{Regions: []api.Region{{
			Name: "us-east", Nodes: []api.Node{{Name: "us-east-1", NATS: "nats://a", Answering: true}},
			Standing: states.Decision{Region: "us-east", State: state, StandIn: "eu-west"},
		}}}
		to, err := brokersOf(st, "us-east")
		if err != nil {
			t.Fatal(err)
		}
		if err := to.drainedError(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", state, err)
		}
	}
}
