package main

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// runTestdata runs a suite on a package of testdata and returns its results and its output.
func runTestdata(t *testing.T, dir string, s suite) ([]result, string) {
	t.Helper()
	t.Setenv("ATTEMPTS", t.TempDir())
	tests, err := inventory(os.DirFS("testdata"))
	if err != nil {
		t.Fatal(err)
	}
	s.name, s.packages = "sample", []string{"./" + dir}
	s.tests = slices.DeleteFunc(tests, func(t test) bool { return t.Dir != dir })
	var out strings.Builder
	results := (&runner{suite: &s, root: "testdata", scratch: t.TempDir(), out: &out}).run(t.Context())
	return results, out.String()
}

func TestRetriesAndSkipsCannotHideAFailure(t *testing.T) {
	want := map[string]string{
		"TestPasses":                    "ok",
		"TestTimesOutOnce":              "ok after a retry",
		"TestFailsOnlyWithItsFlag":      "FAIL after a retry",
		"TestSimulation":                "FAIL",
		"TestInvariant":                 "FAIL",
		"TestRace":                      "FAIL",
		"TestNodeCrashes":               "FAIL",
		"TestProperty":                  "FAIL",
		"TestAllowedSkip":               "skip",
		"TestMissingTool":               "FAIL",
		"TestSubtestSkipsWithoutReason": "FAIL",
		"TestNotBuilt":                  "FAIL",
	}
	for mode, workers := range map[string]int{"by package": 0, "isolated": 2} {
		t.Run(mode, func(t *testing.T) {
			results, out := runTestdata(t, "sample", suite{workers: workers, args: []string{"-runs=200"}})
			got := map[string]string{}
			for _, res := range results {
				if got[res.Name] = string(res.Status); res.Retried {
					got[res.Name] += " after a retry"
				}
			}
			if !maps.Equal(got, want) {
				t.Errorf("got  %v\nwant %v\n%s", got, want, out)
			}

			file := filepath.Join(t.TempDir(), "results")
			if err := appendResults(file, results); err != nil {
				t.Fatal(err)
			}
			stored, err := readResults(file)
			if err != nil {
				t.Fatal(err)
			}
			var summary strings.Builder
			report(&summary, 20, stored)
			for _, line := range []string{"2 of the 20 tests", "sample TestTimesOutOnce: ok on the second attempt", "GEOMQ_EVENTS is not set (1)", "\n2 passed, 9 failed, 1 skipped\n"} {
				if !strings.Contains(summary.String(), line) {
					t.Errorf("the report does not contain %q:\n%s", line, &summary)
				}
			}
		})
	}
}

func TestFailuresOutsideTestsFailTheSuite(t *testing.T) {
	for name, s := range map[string]suite{
		"exit code":      {workers: 1},
		"bad build flag": {build: []string{"-gcflags=-no-such-flag"}},
	} {
		t.Run(name, func(t *testing.T) {
			results, out := runTestdata(t, "exits", s)
			if !slices.ContainsFunc(results, func(res result) bool { return res.Name == "" && res.Status == failed }) {
				t.Errorf("no failure outside a test in %v:\n%s", results, out)
			}
		})
	}
}
