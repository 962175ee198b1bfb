package main

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"geomq/internal/testkit/must"
)

// runTestdata runs a suite on a package of testdata and returns its results and its output.
func runTestdata(t *testing.T, dir string, s suite) ([]result, string) {
	t.Helper()
	dir = "test/ci/testdata/" + dir
	tests, err := inventory(os.DirFS("../../" + dir))
	if err != nil {
		t.Fatal(err)
	}
	for i := range tests {
		tests[i].Dir = dir
	}
	s.name = "sample"
	s.packages = []string{"./" + dir}
	s.tests = tests
	s.build = append(s.build, "-vet=off")
	var out strings.Builder
	results := (&runner{suite: &s, root: "../..", scratch: t.TempDir(), out: &out}).run(t.Context())
	return results, out.String()
}

func TestUnexpectedSkipsAndMissingTestsFail(t *testing.T) {
	want := map[string]status{"TestPasses": passed, "TestAllowedSkip": skipped}
	for mode, workers := range map[string]int{"by package": 0, "isolated": 2} {
		t.Run(mode, func(t *testing.T) {
			results, out := runTestdata(t, "sample", suite{workers: workers, skips: []string{"GEOMQ_EVENTS is not set"}})
			for _, res := range results {
				if res.Status != cmp.Or(want[res.Name], failed) {
					t.Errorf("unexpected result %#v", res)
				}
			}

			file := filepath.Join(t.TempDir(), "results")
			must.NoError(t, appendResults(file, results))
			var summary strings.Builder
			report(&summary, 20, must.Get(readResults(file))(t))
			for _, line := range []string{"1 of the 20 tests", ": a message was stored twice\n", "\n1 passed, 4 failed, 1 skipped\n"} {
				if !strings.Contains(summary.String(), line) {
					t.Errorf("the report does not contain %q:\n%s\n%s", line, &summary, out)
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
