package main

import (
	"testing"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
)

func TestManualFailoverPrefersTheRegionWithTheLogs(t *testing.T) {
	var st api.Status
	for _, name := range []geo.Region{"us-east", "eu-west", "ap-south"} {
		st.Regions = append(st.Regions, api.Region{Name: name, Configured: true, State: api.RegionUp, Standing: states.Decision{State: states.Up}})
	}
	expect := func(when string, want geo.Region) {
		t.Helper()
		if got, err := nextRegion(&st, "us-east"); got != want {
			t.Errorf("%s: got %q, %v, want %s", when, got, err, want)
		}
	}
	expect("a witness reports no order", "eu-west")
	st.Regions[0].FailoverOrder = []states.Candidate{{Region: "ap-south"}, {Region: "eu-west", MissingLogs: 1}}
	expect("eu-west does not hold a log", "ap-south")
	st.Regions[2].State = api.RegionUnreachable
	expect("ap-south is unreachable", "eu-west")
}
