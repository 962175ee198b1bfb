// Package sample has tests that must not be retried, and tests that skip.
package sample

import (
	"os"
	"path/filepath"
	"testing"
)

// failOnce fails the first attempt of a test, so any retry would pass.
func failOnce(t *testing.T, message string) {
	if os.Mkdir(filepath.Join(os.Getenv("ATTEMPTS"), t.Name()), 0o700) == nil {
		t.Error(message)
	}
}

func startNodes(t *testing.T) { t.Attr("real-nodes", "true") }

func TestPasses(t *testing.T) {}

func TestSimulation(t *testing.T) { failOnce(t, "two masters after a timeout") }

func TestWrongResult(t *testing.T) {
	startNodes(t)
	failOnce(t, "a message was stored twice")
}

func TestInvariant(t *testing.T) {
	startNodes(t)
	failOnce(t, "not within 30s: I4/I5: offset 7 has two entries")
}

func TestRace(t *testing.T) {
	startNodes(t)
	failOnce(t, "not within 30s: WARNING: DATA RACE")
}

func TestNodeCrashes(t *testing.T) {
	startNodes(t)
	failOnce(t, "not within 30s: us-east exited:\npanic: runtime error")
}

func TestProperty(t *testing.T) {
	startNodes(t)
	failOnce(t, "not within 30s: [rapid] failed after 150 tests")
}

func TestAllowedSkip(t *testing.T) { t.Skip("GEOMQ_EVENTS is not set") }

func TestMissingTool(t *testing.T) { t.Skip("chromium is not installed") }

func TestSubtestSkipsWithoutReason(t *testing.T) {
	t.Run("subtest", func(t *testing.T) { t.SkipNow() })
}
