package backup_test

import (
	"os"
	"path/filepath"
	"testing"

	"geomq/internal/testkit/parallel"
)

// TestLostSegmentsAreNotReused covers shared segments that a lifecycle rule deleted or an interrupted copy truncated.
func TestLostSegmentsAreNotReused(t *testing.T) {
	t.Parallel()
	parallel.SkipInShort(t)
	parallel.Deploy(t, 1)
	live := start(t, singleRegion(t))
	live.publish(t, 1, 1500)
	for how, lose := range map[string]func(string) error{
		"gone":    os.Remove,
		"cut off": func(file string) error { return os.Truncate(file, 100) },
	} {
		at := t.TempDir()
		if err := lose(filepath.Join(at, largest(live.backUp(t, at, 0)))); err != nil {
			t.Fatal(err)
		}
		if r := check(t, at, live.backUp(t, at, 0)); len(r.Damage) > 0 {
			t.Errorf("the next backup reuses a segment that is %s: %v", how, r.Damage)
		}
	}
}
