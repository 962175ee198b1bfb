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

func TestSlowEveryComparisonPrintsItsResults(t *testing.T) {
	profiles := t.TempDir()
	args := strings.Fields("-rounds 1 -warm-up 0 -events 2000 -volume 5000 -groups 3 -logs 2 -history 10 -rest 1s -pause 0s -heap 512m")
	args = append(args, "-input", os.Getenv("GEOMQ_EVENTS"), "-geomq", os.Getenv("GEOMQ_BINARY"), "-profiles", profiles)
	o, err := parseOptions(args, t.Output())
	must.NoError(t, err)
	var out strings.Builder
	err = run(t.Context(), o, &out, t.Output())
	t.Log(out.String())
	must.NoError(t, err)

	tables := strings.Split(out.String(), "\n### ")[1:]
	if len(tables) != len(comparisons) {
		t.Fatalf("got %d tables, want %d", len(tables), len(comparisons))
	}
	for i, table := range tables {
		checkTable(t, comparisons[i].name, table)
	}

	profile, err := os.ReadFile(filepath.Join(profiles, "kafka.catching-up-wan.eu-west-1.1.pprof"))
	must.NoError(t, err)
	if !strings.HasPrefix(string(profile), "\x1f\x8b") {
		t.Errorf("the profile is not gzipped: %.40q", profile)
	}
}

// checkTable checks that a table has results of geomq, and a ratio if it has a peer. The round is too short for the values to mean anything.
func checkTable(t *testing.T, name, table string) {
	t.Helper()
	result := regexp.MustCompile(`(?m)^\| [^|]+ \| \d`)
	if !result.MatchString(table) {
		t.Errorf("%s has no result of geomq", name)
	}
	ratio := regexp.MustCompile(`(?m) \| \d+\.\d\d \|$`)
	if strings.Contains(table, "| Ratio |") && !ratio.MatchString(table) {
		t.Errorf("%s has no ratio", name)
	}
}
