// Package timeouts has tests of real nodes that miss time bounds.
package timeouts

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"geomq/internal/testkit/parallel"
)

var runs = flag.Int("runs", 20, "number of simulated seeds")

func startNodes(t *testing.T) { parallel.RealNodes(t) }

func TestOnce(t *testing.T) {
	t.Run("subtest", startNodes)
	if os.Mkdir(filepath.Join(os.Getenv("ATTEMPTS"), t.Name()), 0o700) == nil {
		parallel.MissedBound(t, "not within 30s")
	}
}

func TestOnlyWithItsFlag(t *testing.T) {
	if startNodes(t); *runs >= 150 {
		parallel.MissedBound(t, "seed 150 timed out")
	}
}

var leaked bool

func TestLeaks(t *testing.T) { leaked = true }

func TestOnlyAfterAnotherTest(t *testing.T) {
	if startNodes(t); leaked {
		parallel.MissedBound(t, "not within 30s")
	}
}
