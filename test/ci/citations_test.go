package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var citation = regexp.MustCompile("`(Test\\w+)`")

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestEveryInvariantAndGuaranteeCitesATest(t *testing.T) {
	invariants := regexp.MustCompile(`(?m)^\| I\d+ .*`).FindAllString(readText(t, "../../docs/ARCHITECTURE.md"), -1)
	logs, _, _ := strings.Cut(readText(t, "../../docs/guarantees.md"), "## Consumer groups")
	guarantees := strings.Split(logs, "\n- ")[1:]
	if len(invariants) == 0 || len(guarantees) == 0 {
		t.Fatalf("found %d invariants and %d guarantees", len(invariants), len(guarantees))
	}
	for _, claim := range slices.Concat(invariants, guarantees) {
		if !citation.MatchString(claim) {
			t.Errorf("no test is cited for: %s", claim)
		}
	}
}

// Every test of the inventory belongs to a suite, and fails there if it is skipped for a reason that the suite does not allow.
// A cited test must therefore exist, and must not be one of the tests that CI may always skip.
func TestCitedTestsRunInCI(t *testing.T) {
	tests, err := inventory(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range []string{"ARCHITECTURE.md", "guarantees.md"} {
		for _, match := range citation.FindAllStringSubmatch(readText(t, filepath.Join("../../docs", page)), -1) {
			name := match[1]
			if !slices.ContainsFunc(tests, func(t test) bool { return t.Name == name }) {
				t.Errorf("%s cites %s, which does not exist", page, name)
			}
			if reason, optional := optionalTests[name]; optional {
				t.Errorf("%s cites %s, which CI skips because %s", page, name, reason)
			}
		}
	}
}
