package marks

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
)

func openNotes(t *testing.T, folder string) *Notes {
	t.Helper()
	n, err := OpenNotes(folder, nil)
	must(t, err)
	return n
}

func wantNote(t *testing.T, n *Notes, stream string, seen, ceiling geo.Offset) {
	t.Helper()
	if note, ok := n.Note(stream); !ok || note.Seen != seen || note.Ceiling != ceiling {
		t.Errorf("%s: %+v, %v", stream, note, ok)
	}
}

// The checkpoint keeps its ceiling, and is a normal one once the log is open again.
func TestANoteOfARemovedLog(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "notes")
	n := openNotes(t, folder)
	must(t, n.Seen(orders, 10, 0))
	before, _ := n.Note(orders)
	must(t, n.Removed(orders))
	if note, _ := openNotes(t, folder).Note(orders); !note.Removed || note.Ceiling != before.Ceiling {
		t.Errorf("%+v", note)
	}
	must(t, n.Seen(orders, 11, 0))
	if note, _ := openNotes(t, folder).Note(orders); note.Removed {
		t.Errorf("%+v", note)
	}
	must(t, n.Removed("BILLS@us-east"))
	if _, known := n.Note("BILLS@us-east"); known {
		t.Error("a log that was never written has a checkpoint")
	}
}

// The checkpoint is rewritten when the flush policy changes, and Flushed is cleared when other nodes raise the ceiling.
func TestANoteSaysWhetherEntriesWereFlushed(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "notes")
	for i, flushed := range []bool{false, true, false, true} {
		n, err := OpenNotes(folder, func(stream string) bool { return flushed && stream == orders })
		must(t, err)
		must(t, n.Seen(orders, 10, 0))
		if note, _ := openNotes(t, folder).Note(orders); note.Flushed != flushed || note.Seen != 10 {
			t.Errorf("flushed is %v, and the checkpoint is %+v", flushed, note)
		}
		must(t, n.Promise(orders, geo.Offset(60_000+i)))
		if note, _ := n.Note(orders); note.Flushed {
			t.Errorf("Flushed is set for a ceiling from other nodes: %+v", note)
		}
	}
}

func TestANoteIsRewrittenHalfWayToItsCeiling(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "notes")
	n := openNotes(t, folder)
	if _, ok := n.Note(orders); ok {
		t.Error("an unknown log has a checkpoint")
	}
	must(t, n.Seen(orders, 0, 0))
	wantNote(t, n, orders, 0, 50_000)
	must(t, n.Seen(orders, 25_000, 0))
	wantNote(t, n, orders, 0, 50_000)
	must(t, n.Seen(orders, 25_001, 0))
	wantNote(t, n, orders, 25_001, 75_001)
	must(t, n.Seen(orders, 25_002, 150_000)) // it has become fast
	wantNote(t, n, orders, 25_002, 475_002)
	must(t, n.Seen(orders, 800_000, 10)) // the peak rate still applies
	wantNote(t, n, orders, 800_000, 1_250_000)
	must(t, n.Seen(orders, 20, 0)) // a lost tail does not lower the ceiling
	wantNote(t, n, orders, 800_000, 1_250_000)
	must(t, n.Seen("odd/../name", 7, 0))

	n = openNotes(t, folder)
	wantNote(t, n, orders, 800_000, 1_250_000)
	wantNote(t, n, "odd/../name", 7, 50_007)
	must(t, n.Seen(orders, 2_300_001, 0))
	wantNote(t, n, orders, 2_300_001, 2_750_001)

	must(t, n.Forget(orders))
	must(t, n.Forget("NEVER@was"))
	if _, ok := openNotes(t, folder).Note(orders); ok {
		t.Error("a forgotten log has a checkpoint")
	}
}

// The test simulates a crash between any two calls and checks what is on disk.
func TestACrashNeverFindsMoreThanWasPromised(t *testing.T) {
	folder := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		n, err := OpenNotes(folder, nil)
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
				if n, err = OpenNotes(folder, nil); err != nil {
					t.Fatal(err)
				}
			}
			if note, ok := n.Note(orders); !ok || note.Ceiling < end+25_000 {
				t.Fatalf("%+v, %v at %d", note, ok, end)
			}
		}
	})
}

func TestAFullDiskLeavesTheOldNote(t *testing.T) {
	folder := t.TempDir()
	n := openNotes(t, folder)
	must(t, n.Seen(orders, 100, 0))
	end := obstruct(t, filepath.Join(folder, fileName(orders)))
	if err := n.Seen(orders, 45_000, 0); err == nil {
		t.Error("a failed write returned no error")
	}
	must(t, n.Seen(orders, 101, 0)) // nothing to write
	wantNote(t, n, orders, 100, 50_100)
	wantNote(t, openNotes(t, folder), orders, 100, 50_100)
	end()
	must(t, n.Seen(orders, 45_000, 0))
	wantNote(t, openNotes(t, folder), orders, 45_000, 95_000)
}

func TestADamagedNoteCountsAsMissing(t *testing.T) {
	folder := t.TempDir()
	must(t, openNotes(t, folder).Seen(orders, 100, 0))
	path := filepath.Join(folder, fileName(orders))
	whole, err := os.ReadFile(path)
	must(t, err)
	for cut := range whole {
		must(t, os.WriteFile(path, whole[:cut], 0o600))
		n := openNotes(t, folder)
		if _, ok := n.Note(orders); ok || len(n.Damaged()) != 1 {
			t.Fatalf("a checkpoint truncated to %d bytes was accepted", cut)
		}
	}
	must(t, os.Rename(path, filepath.Join(folder, fileName(events))))
	must(t, os.WriteFile(filepath.Join(folder, fileName(events)), whole, 0o600))
	n := openNotes(t, folder)
	if _, ok := n.Note(events); ok || len(n.Damaged()) != 1 {
		t.Error("one log's checkpoint was accepted for another")
	}
	must(t, n.Seen(events, 3, 0))
	wantNote(t, openNotes(t, folder), events, 3, 50_003)
}

func TestManyLogsWriteTheirNotesAtOnce(t *testing.T) {
	folder := t.TempDir()
	n := openNotes(t, folder)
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
	n = openNotes(t, folder)
	for i := range 8 {
		if note, ok := n.Note(fmt.Sprintf("L%d@a", i)); !ok || note.Ceiling < 135_000+25_000 {
			t.Errorf("%d: %+v, %v", i, note, ok)
		}
	}
}

func FuzzNote(f *testing.F) {
	f.Add([]byte(`{"stream":"ORDERS@us-east","seen":1,"ceiling":10001,"peak":5}`))
	f.Add([]byte(`{"stream":"A@b","seen":18446744073709551615,"ceiling":18446744073709551615}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		s, err := decodeNote(body)
		if err != nil {
			return
		}
		if s.Ceiling < s.Seen || s.Ceiling+s.headroom() < s.Ceiling {
			t.Fatalf("%+v", s)
		}
	})
}
