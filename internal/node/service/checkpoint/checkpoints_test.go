package checkpoint

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
	"geomq/internal/testkit/must"
)

func openCheckpoints(t *testing.T, dir string) *Checkpoints {
	t.Helper()
	n, err := OpenCheckpoints(dir, nil)
	must.NoError(t, err)
	return n
}

func wantCheckpoint(t *testing.T, n *Checkpoints, stream string, seen, ceiling geo.Offset) {
	t.Helper()
	if checkpoint, ok := n.Checkpoint(stream); !ok || checkpoint.Seen != seen || checkpoint.Ceiling != ceiling {
		t.Errorf("%s: %+v, %v", stream, checkpoint, ok)
	}
}

// The checkpoint keeps its ceiling, and is a normal one once the log is open again.
func TestCheckpointOfRemovedLog(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "notes")
	n := openCheckpoints(t, dir)
	must.NoError(t, n.Seen(orders, 10, 0))
	before, _ := n.Checkpoint(orders)
	must.NoError(t, n.Removed(orders))
	if checkpoint, _ := openCheckpoints(t, dir).Checkpoint(orders); !checkpoint.Removed || checkpoint.Ceiling != before.Ceiling {
		t.Errorf("%+v", checkpoint)
	}
	must.NoError(t, n.Seen(orders, 11, 0))
	if checkpoint, _ := openCheckpoints(t, dir).Checkpoint(orders); checkpoint.Removed {
		t.Errorf("%+v", checkpoint)
	}
	must.NoError(t, n.Removed("BILLS@us-east"))
	if _, known := n.Checkpoint("BILLS@us-east"); known {
		t.Error("a log that was never written has a checkpoint")
	}
}

// The checkpoint is rewritten when the flush policy changes, and Flushed is cleared when other nodes raise the ceiling.
func TestCheckpointRecordsFlushPolicy(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "notes")
	for i, flushed := range []bool{false, true, false, true} {
		n, err := OpenCheckpoints(dir, func(stream string) bool { return flushed && stream == orders })
		must.NoError(t, err)
		must.NoError(t, n.Seen(orders, 10, 0))
		if checkpoint, _ := openCheckpoints(t, dir).Checkpoint(orders); checkpoint.Flushed != flushed || checkpoint.Seen != 10 {
			t.Errorf("flushed is %v, and the checkpoint is %+v", flushed, checkpoint)
		}
		must.NoError(t, n.RaiseCeiling(orders, geo.Offset(60_000+i)))
		if checkpoint, _ := n.Checkpoint(orders); checkpoint.Flushed {
			t.Errorf("Flushed is set for a ceiling from other nodes: %+v", checkpoint)
		}
	}
}

func TestCheckpointIsRewrittenHalfwayToCeiling(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "notes")
	n := openCheckpoints(t, dir)
	if _, ok := n.Checkpoint(orders); ok {
		t.Error("an unknown log has a checkpoint")
	}
	must.NoError(t, n.Seen(orders, 0, 0))
	wantCheckpoint(t, n, orders, 0, 50_000)
	must.NoError(t, n.Seen(orders, 25_000, 0))
	wantCheckpoint(t, n, orders, 0, 50_000)
	must.NoError(t, n.Seen(orders, 25_001, 0))
	wantCheckpoint(t, n, orders, 25_001, 75_001)
	must.NoError(t, n.Seen(orders, 25_002, 150_000)) // it has become fast
	wantCheckpoint(t, n, orders, 25_002, 475_002)
	must.NoError(t, n.Seen(orders, 800_000, 10)) // the peak rate still applies
	wantCheckpoint(t, n, orders, 800_000, 1_250_000)
	must.NoError(t, n.Seen(orders, 20, 0)) // a lost tail does not lower the ceiling
	wantCheckpoint(t, n, orders, 800_000, 1_250_000)
	must.NoError(t, n.Seen("odd/../name", 7, 0))

	n = openCheckpoints(t, dir)
	wantCheckpoint(t, n, orders, 800_000, 1_250_000)
	wantCheckpoint(t, n, "odd/../name", 7, 50_007)
	must.NoError(t, n.Seen(orders, 2_300_001, 0))
	wantCheckpoint(t, n, orders, 2_300_001, 2_750_001)

	must.NoError(t, n.Forget(orders))
	must.NoError(t, n.Forget("NEVER@was"))
	if _, ok := openCheckpoints(t, dir).Checkpoint(orders); ok {
		t.Error("a forgotten log has a checkpoint")
	}
}

// The test simulates a crash between any two calls and checks what is on disk.
func TestCeilingHoldsAfterCrash(t *testing.T) {
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		n, err := OpenCheckpoints(dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer n.Forget(orders)
		end := geo.Offset(rapid.Uint64Range(0, 1<<40).Draw(t, "end"))
		for range rapid.IntRange(1, 20).Draw(t, "calls") {
			rate := rapid.Uint64Range(0, 250_000).Draw(t, "rate")
			end += geo.Offset(rapid.Uint64Range(0, rate/10).Draw(t, "entries")) // called ten times a second
			if err := n.Seen(orders, end, rate); err != nil {
				t.Fatal(err)
			}
			if rapid.Bool().Draw(t, "crash") {
				if n, err = OpenCheckpoints(dir, nil); err != nil {
					t.Fatal(err)
				}
			}
			if checkpoint, ok := n.Checkpoint(orders); !ok || checkpoint.Ceiling < end+25_000 {
				t.Fatalf("%+v, %v at %d", checkpoint, ok, end)
			}
		}
	})
}

func TestFullDiskKeepsOldCheckpoint(t *testing.T) {
	dir := t.TempDir()
	n := openCheckpoints(t, dir)
	must.NoError(t, n.Seen(orders, 100, 0))
	end := obstruct(t, filepath.Join(dir, fileName(orders)))
	if err := n.Seen(orders, 45_000, 0); err == nil {
		t.Error("a failed write returned no error")
	}
	must.NoError(t, n.Seen(orders, 101, 0)) // nothing to write
	wantCheckpoint(t, n, orders, 100, 50_100)
	wantCheckpoint(t, openCheckpoints(t, dir), orders, 100, 50_100)
	end()
	must.NoError(t, n.Seen(orders, 45_000, 0))
	wantCheckpoint(t, openCheckpoints(t, dir), orders, 45_000, 95_000)
}

func TestCorruptCheckpointCountsAsMissing(t *testing.T) {
	dir := t.TempDir()
	must.NoError(t, openCheckpoints(t, dir).Seen(orders, 100, 0))
	path := filepath.Join(dir, fileName(orders))
	whole, err := os.ReadFile(path)
	must.NoError(t, err)
	for cut := range whole {
		must.NoError(t, os.WriteFile(path, whole[:cut], 0o600))
		n := openCheckpoints(t, dir)
		if _, ok := n.Checkpoint(orders); ok {
			t.Fatalf("a checkpoint truncated to %d bytes was accepted", cut)
		}
	}
	must.NoError(t, os.Rename(path, filepath.Join(dir, fileName(events))))
	must.NoError(t, os.WriteFile(filepath.Join(dir, fileName(events)), whole, 0o600))
	n := openCheckpoints(t, dir)
	if _, ok := n.Checkpoint(events); ok {
		t.Error("one log's checkpoint was accepted for another")
	}
	must.NoError(t, n.Seen(events, 3, 0))
	wantCheckpoint(t, openCheckpoints(t, dir), events, 3, 50_003)
}

func TestConcurrentCheckpoints(t *testing.T) {
	dir := t.TempDir()
	n := openCheckpoints(t, dir)
	var all sync.WaitGroup
	for i := range 32 {
		all.Go(func() {
			for end := geo.Offset(0); end < 150_000; end += 15_000 {
				if err := n.Seen(fmt.Sprintf("L%d@a", i%8), end, 0); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	n = openCheckpoints(t, dir)
	for i := range 8 {
		if checkpoint, ok := n.Checkpoint(fmt.Sprintf("L%d@a", i)); !ok || checkpoint.Ceiling < 135_000+25_000 {
			t.Errorf("%d: %+v, %v", i, checkpoint, ok)
		}
	}
}

func FuzzCheckpoint(f *testing.F) {
	f.Add([]byte(`{"stream":"ORDERS@us-east","seen":1,"ceiling":10001,"peak":5}`))
	f.Add([]byte(`{"stream":"A@b","seen":18446744073709551615,"ceiling":18446744073709551615}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		s, err := decodeCheckpoint(body)
		if err != nil {
			return
		}
		if s.Ceiling < s.Seen || s.Ceiling+s.headroom() < s.Ceiling {
			t.Fatalf("%+v", s)
		}
	})
}
