package states

import (
	"fmt"
	"testing"

	"geomq/geo"
)

func TestFailoverOrderPrefersRegionsWithTheLogs(t *testing.T) {
	regions := []geo.Region{"a", "b", "c", "d"}
	for _, c := range []struct {
		name      string
		placement Placement
		want      string
	}{
		{"all logs everywhere", nil, "[{c 0} {d 0} {a 0}]"},
		{"a log of other regions", Placement{"X": {"a", "d"}}, "[{c 0} {d 0} {a 0}]"},
		{"one region has all logs", Placement{"X": {"b", "a"}}, "[{a 0} {c 1} {d 1}]"},
		{"no region has all logs", Placement{"X": {"b", "a"}, "Y": {"b", "d"}}, "[{d 1} {a 1} {c 2}]"},
	} {
		if got := fmt.Sprint(c.placement.FailoverOrder("b", regions)); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestServingRegionHoldsTheLog(t *testing.T) {
	table := Table{"a": {Region: "a", State: Down, StandIn: "b"}, "c": {Region: "c", State: Drained, StandIn: "b"}}
	for _, c := range []struct {
		origin  geo.Region
		holders []geo.Region
		want    geo.Region
	}{
		{"b", []geo.Region{"a", "b"}, "b"},
		{"a", []geo.Region{"d", "b", "a"}, "b"},
		{"a", []geo.Region{"e", "d", "c", "a"}, "d"},
		{"a", []geo.Region{"a", "c"}, "a"},
	} {
		if got := table.ServingRegion(c.origin, c.holders); got != c.want {
			t.Errorf("%s with the holders %v is served by %s, want %s", c.origin, c.holders, got, c.want)
		}
	}
}
