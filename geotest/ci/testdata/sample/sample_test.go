// Package sample has one test for each way in which a test can end.
package sample

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
)

var runs = flag.Int("runs", 20, "number of simulated seeds")

// failOnce fails the first attempt of a test, so any retry would pass.
func failOnce(t *testing.T, message string) {
	if os.Mkdir(filepath.Join(os.Getenv("ATTEMPTS"), t.Name()), 0o700) == nil {
		t.Error(message)
	}
}

func startNodes(t *testing.T) { t.Attr("real-nodes", "true") }

func TestPasses(t *testing.T) {}

func TestTimesOutOnce(t *testing.T) {
	t.Run("subtest", startNodes)
	failOnce(t, "not within 30s")
}

func TestFailsOnlyWithItsFlag(t *testing.T) {
	startNodes(t)
	if *runs >= 150 {
		t.Error("seed 150 timed out")
	}
}

func TestSimulation(t *testing.T) { failOnce(t, "two masters") }

func TestInvariant(t *testing.T) {
	startNodes(t)
	failOnce(t, "I4/I5: offset 7 has two entries")
}

func TestRace(t *testing.T) {
	startNodes(t)
	failOnce(t, "WARNING: DATA RACE")
}

func TestNodeCrashes(t *testing.T) {
	startNodes(t)
	failOnce(t, "us-east exited:\npanic: runtime error")
}

func TestProperty(t *testing.T) {
	startNodes(t)
	failOnce(t, "[rapid] failed after 150 tests")
}

func TestAllowedSkip(t *testing.T) { t.Skip("GEOMQ_EVENTS is not set") }

func TestMissingTool(t *testing.T) { t.Skip("chromium is not installed") }

func TestSubtestSkipsWithoutReason(t *testing.T) {
	t.Run("subtest", func(t *testing.T) { t.SkipNow() })
}
