package main

import (
	"strings"
	"testing"

	"geomq/admin"
	"geomq/cmd/geomq/internal/term"
)

func TestRetriedRegionRemovalStillAsksForConfirmation(t *testing.T) {
	d := newDeployment(t, 5)
	d.regions["ap-south"].failOnce = admin.ErrNotReady
	r := runAgainst(t, d, "region", "remove", "ap-south")
	if changed := d.regions["ap-south"].changed(); r.code != exitRefused || len(changed) > 0 {
		t.Errorf("exit code %d, executed %+v: %s", r.code, changed, r.err)
	}
}

func TestConsequencesAreNotTruncated(t *testing.T) {
	note := strings.Repeat("long ", 40) + "note"
	plan := admin.Outcome{Steps: []admin.Step{{Name: "effect on groups", Feature: "groups", Note: note}}}
	contains(t, strings.Join(outcomeLines(term.Fixed(nil, 80, 24, false), &plan), "\n"), "effect on groups: "+note)
}
