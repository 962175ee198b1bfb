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

	// The round is too short for the values to mean anything, so the test only counts them.
	want := map[string]tableSize{
		"rocketmq-async":         {results: 10, ratios: 10},
		"rocketmq-sync":          {results: 10, ratios: 10},
		"rocketmq-replicated":    {results: 10, ratios: 10},
		"kafka":                  {results: 16, ratios: 16},
		"nats":                   {results: 10, ratios: 10},
		"nats-replicated":        {results: 10, ratios: 10},
		"nats-synced":            {results: 4, ratios: 4},
		"nats-synced-replicated": {results: 4, ratios: 4},
		"slow-disk":              {results: 2, ratios: 2},
		"operations":             {results: 13},
		"gateway":                {results: 14},
		"groups":                 {results: 7, ratios: 6},
		"backlog":                {results: 2, ratios: 2},
		"logs":                   {results: 6, ratios: 5},
		"steady":                 {results: 10},
		"volume":                 {results: 7, ratios: 7},
		"engine":                 {results: 14, ratios: 14},
		"engine-replicated":      {results: 17, ratios: 17},
		"engine-idle":            {results: 3},
	}
	tables := strings.Split(out.String(), "\n### ")[1:]
	if len(tables) != len(want) {
		t.Fatalf("got %d tables, want %d", len(tables), len(want))
	}
	for i, table := range tables {
		name := comparisons[i].name
		if got := sizeOf(table); got != want[name] {
			t.Errorf("%s has %+v, want %+v", name, got, want[name])
		}
	}

	profile, err := os.ReadFile(filepath.Join(profiles, "kafka.catching-up-wan.eu-west-1.1.pprof"))
	must.NoError(t, err)
	if !strings.HasPrefix(string(profile), "\x1f\x8b") {
		t.Errorf("the profile is not gzipped: %.40q", profile)
	}
}

// tableSize counts the rows that have a result of geomq, and those that have a ratio to a peer.
type tableSize struct{ results, ratios int }

func sizeOf(table string) tableSize {
	result := regexp.MustCompile(`(?m)^\| [^|]+ \| \d`)
	ratio := regexp.MustCompile(`(?m) \| [\d,]+\.\d\d \|$`)
	size := tableSize{results: len(result.FindAllString(table, -1))}
	if strings.Contains(table, "| Ratio |") {
		size.ratios = len(ratio.FindAllString(table, -1))
	}
	return size
}
