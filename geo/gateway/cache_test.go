package gateway

import (
	"slices"
	"testing"
	"time"

	"geomq/geo/states"
)

func TestCacheExpiresAndLimitsRemoteBackends(t *testing.T) {
	var b Cache
	noon := time.Unix(1e9, 0)
	names := func() (all []string) {
		for _, e := range b.Entries(nil) {
			all = append(all, e.Name)
		}
		return all
	}
	b.Note(noon, "us-east", []Backend{west(3), west(2), west(1), east(1), east(2), east(3)})
	if got := names(); !slices.Equal(got, []string{"east-1", "east-2", "east-3", "west-1", "west-2"}) {
		t.Errorf("listed %v", got)
	}
	b.Note(noon.Add(50*time.Second), "us-east", []Backend{east(1)})
	if got := names(); len(got) != 5 {
		t.Errorf("gossip lost them 50 s ago, and listed are only %v", got)
	}
	b.Note(noon.Add(70*time.Second), "us-east", []Backend{east(1)})
	if got := names(); !slices.Equal(got, []string{"east-1"}) {
		t.Errorf("after 70 s %v are listed", got)
	}
}

func TestRegionStateAppliesToBackends(t *testing.T) {
	var b Cache
	b.Note(time.Unix(1e9, 0), "us-east", []Backend{east(1), west(1)})
	for state, want := range map[states.State]Availability{
		states.Up: Serving, states.Suspect: Serving, states.Down: Returning, states.Joining: Returning,
		states.Returning: Returning, states.Draining: Draining, states.Drained: Draining,
	} {
		entries := b.Entries(states.Table{"us-west": {Region: "us-west", State: state, Reason: "a test"}})
		if entries[0].Standing != Serving || entries[1].Standing != want {
			t.Errorf("%s: %+v", state, entries)
		}
	}
}
