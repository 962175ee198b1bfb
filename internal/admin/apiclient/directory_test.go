package apiclient

import (
	"fmt"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/states"
	"geomq/internal/admin/api"
)

func TestDirectoryRanksRegionsAndSkipsWitnesses(t *testing.T) {
	response := func(from geo.Region, order ...states.Candidate) (regions []api.Region) {
		for _, name := range []geo.Region{"east", "west", "south", "office"} {
			n := api.Node{Region: name, Name: "n", NATS: "nats://" + string(name) + ":4222", Self: name == from}
			regions = append(regions, api.Region{Name: name, Configured: name != "office", Nodes: []api.Node{n}})
		}
		regions[0].FailoverOrder = order
		return regions
	}
	w := watcher{directory: &Directory{Region: "east"}, sources: []string{"seed"}}
	expect := func(when, want string) {
		t.Helper()
		var got []string
		for _, e := range w.cache.Entries(w.decided) {
			got = append(got, fmt.Sprint(e.Region, " ", e.Rank, " ", e.MissingLogs))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s: the regions with rank and missing logs are %q, want %q", when, got, want)
		}
	}
	westFirst := []states.Candidate{{Region: "west"}, {Region: "south"}}
	w.update(response("west", westFirst...))
	expect("from another region", "east 0 0, south 2 0, west 1 0")
	w.update(response("office"))
	expect("from the witness", "east 0 0, south 2 0, west 1 0")
	w.update(response("east", states.Candidate{Region: "south"}, states.Candidate{Region: "west", MissingLogs: 1}))
	expect("from its own region", "east 0 0, south 1 0, west 2 1")
	w.update(response("west", westFirst...))
	expect("from a region whose file lacks a log", "east 0 0, south 1 0, west 2 1")
}

// The nodes stop listing a region when it is removed, but its brokers stay in the cache for a minute.
func TestRemovedRegionStaysDrained(t *testing.T) {
	region := func(name geo.Region, state states.State) api.Region {
		n := api.Node{Region: name, Name: "n", NATS: "nats://" + string(name) + ":4222"}
		return api.Region{Name: name, Configured: true, Nodes: []api.Node{n}, Standing: states.Decision{Region: name, State: state}}
	}
	w := watcher{directory: &Directory{Region: "east"}, sources: []string{"seed"}}
	north := func() gateway.Availability { return w.cache.Entries(w.decided)[1].Standing }

	w.update([]api.Region{region("east", states.Up), region("north", states.Drained)})
	w.update([]api.Region{region("east", states.Up)})
	if got := north(); got != gateway.Draining {
		t.Errorf("after its removal, north is %v", got)
	}
	w.update([]api.Region{region("east", states.Up), region("north", states.Up)})
	if got := north(); got != gateway.Serving {
		t.Errorf("after its return, north is %v", got)
	}
}
