//go:build slow && java

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"geomq/internal/testkit/must"
)

// The round is too short for its figures to mean anything, so the test does not require that goals are met.
func TestSlowEveryComparisonPrintsItsGoals(t *testing.T) {
	profiles := t.TempDir()
	args := strings.Fields("-rounds 1 -warm-up 0 -events 2000 -volume 5000 -groups 3 -logs 2 -history 10 -rest 1s -pause 0s -heap 512m")
	args = append(args, "-input", os.Getenv("GEOMQ_EVENTS"), "-geomq", os.Getenv("GEOMQ_BINARY"), "-profiles", profiles)
	o, err := parseOptions(args, t.Output())
	must.NoError(t, err)
	var out strings.Builder
	err = run(t.Context(), o, &out, t.Output())
	t.Log(out.String())
	must.NoError(t, err)

	verdict := regexp.MustCompile(`: (met|\*\*missed\*\*) \|\n`)
	tables := strings.Split(out.String(), "\n### ")[1:]
	goals := []int{4, 4, 0, 4, 2, 2, 0, 0, 2, 1}
	if len(tables) != len(goals) {
		t.Fatalf("got %d tables, want %d", len(tables), len(goals))
	}
	for i, table := range tables {
		if got := len(verdict.FindAllString(table, -1)); got != goals[i] {
			t.Errorf("%s has %d goals, want %d", comparisons[i].name, got, goals[i])
		}
	}

	profile, err := os.ReadFile(filepath.Join(profiles, "kafka.catching-up-wan.eu-west-1.1.pprof"))
	must.NoError(t, err)
	if !strings.HasPrefix(string(profile), "\x1f\x8b") {
		t.Errorf("the profile is not gzipped: %.40q", profile)
	}
}
