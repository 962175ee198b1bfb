// Package timeouts has tests of real nodes that time out.
package timeouts

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
)

var runs = flag.Int("runs", 20, "number of simulated seeds")

func startNodes(t *testing.T) { t.Attr("real-nodes", "true") }

func TestOnce(t *testing.T) {
	t.Run("subtest", startNodes)
	if os.Mkdir(filepath.Join(os.Getenv("ATTEMPTS"), t.Name()), 0o700) == nil {
		t.Error("not within 30s")
	}
}

func TestOnlyWithItsFlag(t *testing.T) {
	if startNodes(t); *runs >= 150 {
		t.Error("seed 150 timed out")
	}
}

var leaked bool

func TestLeaks(t *testing.T) { leaked = true }

func TestOnlyAfterAnotherTest(t *testing.T) {
	if startNodes(t); leaked {
		t.Error("not within 30s")
	}
}
