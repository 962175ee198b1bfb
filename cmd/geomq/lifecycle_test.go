package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/admin/api"
)

func TestRetriedRegionRemovalStillAsksForConfirmation(t *testing.T) {
	d := newDeployment(t, 5)
	d.regions["ap-south"].failOnce = api.ErrNotReady
	r := runAgainst(t, d, "region", "remove", "ap-south")
	if changed := d.regions["ap-south"].changed(); r.code != exitRefused || len(changed) > 0 {
		t.Errorf("exit code %d, executed %+v: %s", r.code, changed, r.err)
	}
}

func TestConsequencesAreNotTruncated(t *testing.T) {
	note := strings.Repeat("long ", 40) + "note"
	plan := api.Outcome{Steps: []api.Step{{Name: "effect on groups", Feature: "groups", Note: note}}}
	contains(t, strings.Join(outcomeLines(term.Fixed(nil, 80, 24, false), &plan), "\n"), "effect on groups: "+note)
}

func TestConfirmedLogsWithTheSameEffectAreSummarised(t *testing.T) {
	var plan api.Outcome
	for i, note := range []string{
		"us-east confirms A; A, then, needs 2 regions",
		"us-east confirms B; B, then, needs 3 regions",
		"us-east confirms C; C, then, needs 2 regions",
		"us-east confirms D; D refuses publishes",
		"us-east confirms E_1; E_1, then, needs 2 regions",
	} {
		plan.Steps = append(plan.Steps, api.Step{Name: fmt.Sprintf("effect on confirm (%d)", i+1), Feature: "confirm", Note: note})
	}
	want := []string{
		"  effect on confirm (1): us-east confirms A; A, then, needs 2 regions",
		"    the same applies to 2 other logs: C, E_1",
		"  effect on confirm (2): us-east confirms B; B, then, needs 3 regions",
		"  effect on confirm (4): us-east confirms D; D refuses publishes",
	}
	if got := outcomeLines(term.Fixed(nil, 80, 24, false), &plan)[1:]; !slices.Equal(got, want) {
		t.Errorf("got:\n%s", strings.Join(got, "\n"))
	}
}
