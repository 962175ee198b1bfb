package group

import (
	"strings"
	"testing"

	"geomq/geo"
	"geomq/geo/states"
)

func TestWorkerSelection(t *testing.T) {
	down := states.Table{"us": {Region: "us", State: states.Down, StandIn: "eu"}}
	drained := states.Table{"us": {Region: "us", State: states.Drained, StandIn: "eu"}}
	draining := states.Table{"us": {Region: "us", State: states.Draining, StandIn: "eu"}}
	for _, c := range []struct {
		why, self, holder, members string
		table                      states.Table
		want                       geo.Region
		gone                       bool
	}{
		{"no members", "us", "us", "", nil, "us", false},
		{"the origin has members", "us", "us", "ap us", nil, "us", false},
		{"only another region has members", "us", "us", "ap", nil, "ap", false},
		{"others leave that to the origin", "ap", "us", "ap", nil, "us", false},
		{"the assigned region has members", "ap", "ap", "ap", nil, "ap", false},
		{"the origin has members again", "ap", "ap", "ap us", nil, "us", false},
		{"the origin is down", "eu", "us", "ap us", down, "eu", true},
		{"its failover region has no members", "eu", "eu", "ap", down, "ap", false},
		{"the origin's work is handed over", "us", "us", "ap us", draining, "ap", false},
		{"the origin learns that it was declared down", "us", "us", "us", down, "eu", true},
		{"the origin was drained, and hands over", "eu", "us", "us", drained, "eu", false},
		{"the origin was drained, and stopped at once", "eu", "us", "us -us", drained, "eu", true},
		{"the failover region does not have the log", "ap", "us", "", states.Table{"us": {Region: "us", State: states.Down, StandIn: "sa"}}, "ap", true},
	} {
		team := Team{
			Self: geo.Region(c.self), Origin: "us", Regions: []geo.Region{"us", "eu", "ap"}, Holder: geo.Region(c.holder), States: c.table,
		}
		for m := range strings.FieldsSeq(c.members) {
			if silent, is := strings.CutPrefix(m, "-"); is {
				team.Silent = append(team.Silent, geo.Region(silent))
				continue
			}
			team.Members = append(team.Members, geo.Region(m))
		}
		if got, gone := team.Worker(); got != c.want || gone != c.gone {
			t.Errorf("%s: %s, gone %t", c.why, got, gone)
		}
	}
}

func TestStickyWorkStaysUntilAnotherRegionHasMembers(t *testing.T) {
	team := Team{Self: "ap", Holder: "ap", Origin: "us", Regions: []geo.Region{"us", "eu", "ap"}, Sticky: true}
	for _, members := range [][]geo.Region{nil, {"eu"}, {"us"}} {
		team.Members = members
		if got, _ := team.Worker(); got != append(members, "ap")[0] {
			t.Errorf("with members in %v, the part is assigned to %s", members, got)
		}
	}
}
