package main

import (
	"encoding/json"
	"testing"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// us-east knows the loss of ap-south, which is down, but has not yet received the report of eu-west.
func TestLossIsAcceptedInItsRegionUnlessThatIsDown(t *testing.T) {
	d := newDeployment(t, 5)
	for at, of := range map[geo.Region]geo.Region{"us-east": "ap-south", "eu-west": "eu-west"} {
		d.regions[at].change = func(st *api.Status) { st.Findings = []api.Problem{{Kind: api.ProblemLoss, Grave: true, Region: of}} }
	}
	d.regions["ap-south"].stop()
	if r := runAgainst(t, d, "log", "accept-loss", "--yes"); r.code != exitOK {
		t.Errorf("exit code %d\n%s", r.code, r.err)
	}
	for at, want := range map[geo.Region]string{"us-east": `[{"region":"ap-south"}]`, "eu-west": `[{"region":"eu-west","by":"eu-west"}]`} {
		if got, _ := json.Marshal(d.regions[at].changed()); string(got) != want {
			t.Errorf("%s got %s, want %s", at, got, want)
		}
	}
}
