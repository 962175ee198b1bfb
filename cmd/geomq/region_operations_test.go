package main

import (
	"testing"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/states"
)

func TestManualFailoverPrefersTheRegionWithTheLogs(t *testing.T) {
	var st admin.Status
	for _, name := range []geo.Region{"us-east", "eu-west", "ap-south"} {
		st.Regions = append(st.Regions, admin.Region{Name: name, Configured: true, State: admin.RegionUp, Standing: states.Decision{State: states.Up}})
	}
	expect := func(when string, want geo.Region) {
		t.Helper()
		if got, err := nextRegion(&st, "us-east"); got != want {
			t.Errorf("%s: got %q, %v, want %s", when, got, err, want)
		}
	}
	expect("a witness or an older node reports no order", "eu-west")
	st.Regions[0].FailoverOrder = []states.Candidate{{Region: "ap-south"}, {Region: "eu-west", MissingLogs: 1}}
	expect("eu-west does not hold a log", "ap-south")
	st.Regions[2].State = admin.RegionUnreachable
	expect("ap-south is unreachable", "eu-west")
}
