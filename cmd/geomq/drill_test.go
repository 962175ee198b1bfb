package main

import (
	"testing"

	"geomq/internal/admin/api"
)

func TestDrillIsRefusedWhileLinkIsPaused(t *testing.T) {
	d := newDeployment(t, 1)
	d.regions["eu-west"].change = func(st *api.Status) { st.Links[0].State, st.Links[0].Cause = api.LinkWaiting, api.LinkPaused }
	r := runAgainst(t, d, "drill", "us-east", "--subject", "orders.drill", "--dry-run")
	contains(t, r.err, "to eu-west is paused; first run geomq link resume ")
	if r.code != exitRefused {
		t.Errorf("exit code %d, want %d", r.code, exitRefused)
	}
}
