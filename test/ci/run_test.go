package main

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// runTestdata runs a suite on a package of testdata and returns its results and its output.
func runTestdata(t *testing.T, dir string, s suite) ([]result, string) {
	t.Helper()
	t.Setenv("ATTEMPTS", t.TempDir())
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

func TestOnlyMarkedFailuresAreRetryable(t *testing.T) {
	want := map[string]status{"TestPasses": passed, "TestAllowedSkip": skipped}
	results, out := runTestdata(t, "sample", suite{skips: []string{"GEOMQ_EVENTS is not set"}})
	if len(results) != 19 {
		t.Errorf("got %d results, want one for each of the 19 tests:\n%s", len(results), out)
	}
	for _, res := range results {
		retryable := strings.HasPrefix(res.Name, "TestRetryable")
		if res.Status != cmp.Or(want[res.Name], failed) || res.retryable != retryable || res.Retried {
			t.Errorf("unexpected result %#v", res)
		}
	}
}

func TestMarkedFailuresFailPlainGoTest(t *testing.T) {
	out, _ := exec.Command("go", "test", "-vet=off", "-run=TestRetryable", "./testdata/sample").CombinedOutput()
	for _, name := range []string{"Start", "LostRequest", "ChildProcess"} {
		if !strings.Contains(string(out), "--- FAIL: TestRetryable"+name) {
			t.Errorf("TestRetryable%s did not fail:\n%s", name, out)
		}
	}
}

func TestRetryRepeatsTheProcessWithItsFlags(t *testing.T) {
	for mode, c := range map[string]struct {
		workers int
		want    []string
	}{
		"by package": {0, []string{"TestOnlyAfterAnotherTest: FAIL on the second attempt", "\n2 passed, 2 failed, 0 skipped\n"}},
		"isolated":   {2, []string{"3 of the 20 tests", "\n3 passed, 1 failed, 0 skipped\n"}},
	} {
		t.Run(mode, func(t *testing.T) {
			results, out := runTestdata(t, "timeouts", suite{workers: c.workers, args: []string{"-runs=200"}})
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
			for _, line := range append(c.want, "TestOnce: ok on the second attempt", "TestOnlyWithItsFlag: FAIL on the second attempt", "_test.go:26: missed time bound: seed 150 timed out") {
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
