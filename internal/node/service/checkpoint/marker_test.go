package checkpoint

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"geomq/internal/testkit/must"
)

const orders, events = "ORDERS@us-east", "EVENTS@us-east"

// openAs is like Open on a host with the given boot ID, whose file system stays mounted.
func openAs(dir, bootID string) (*Marker, error) {
	return openOn(dir, func(string) host { return host{boot: bootID, mount: "1"} })
}

// start simulates a node that starts in dir on a host with the given boot ID.
func start(t *testing.T, dir, bootID string) *Marker {
	t.Helper()
	m, err := openAs(dir, bootID)
	must.NoError(t, err)
	must.NoError(t, m.MarkRunning())
	return m
}

func wantSafe(t *testing.T, m *Marker, stream string, safe bool, words string) {
	t.Helper()
	got, why := m.TailSafe(stream)
	if got != safe || !strings.Contains(why, words) || safe && why != "" {
		t.Errorf("%s: safe %v, %q", stream, got, why)
	}
}

func TestOnlyUncleanRebootMakesTailUnsafe(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	m := start(t, dir, "monday")
	if m.Previous() != (Previous{Missing: true}) {
		t.Errorf("%+v", m.Previous())
	}
	wantSafe(t, m, orders, false, "no shutdown marker")
	must.NoError(t, m.Settle(orders))
	wantSafe(t, m, orders, true, "")

	m = start(t, dir, "monday") // after kill -9
	if m.Previous() != (Previous{SameBoot: true, SameMount: true}) {
		t.Errorf("%+v", m.Previous())
	}
	wantSafe(t, m, orders, true, "")
	must.NoError(t, m.MarkClean())

	m = start(t, dir, "tuesday") // after a clean reboot
	if m.Previous() != (Previous{Clean: true}) {
		t.Errorf("%+v", m.Previous())
	}
	wantSafe(t, m, orders, true, "")

	m = start(t, dir, "wednesday") // after a power cut
	wantSafe(t, m, orders, false, "power cut")
}

func TestUncleanStateSurvivesCrashDuringRecovery(t *testing.T) {
	dir := t.TempDir()
	m := start(t, dir, "monday")
	must.NoError(t, m.Settle(orders))
	must.NoError(t, m.Settle(events))
	m = start(t, dir, "tuesday")      // power cut
	must.NoError(t, m.Settle(events)) // ORDERS waits for its holders, and the process is killed

	m = start(t, dir, "tuesday")
	wantSafe(t, m, events, true, "")
	wantSafe(t, m, orders, false, "power cut")
	must.NoError(t, m.MarkClean()) // an operator stops the node

	m = start(t, dir, "tuesday")
	wantSafe(t, m, orders, false, "power cut")
	must.NoError(t, m.Settle(orders))
	wantSafe(t, m, orders, true, "")
	wantSafe(t, m, "NEW@us-east", false, "power cut")

	must.NoError(t, m.MarkUnclean(orders, "eu-west is ahead"))
	m = start(t, dir, "tuesday")
	wantSafe(t, m, orders, false, "eu-west is ahead")
	must.NoError(t, m.Settle(orders))
	wantSafe(t, start(t, dir, "tuesday"), orders, true, "")
}

// The state persists across any number of restarts.
func TestNeedsRejoinUntilMarkRejoined(t *testing.T) {
	dir := t.TempDir()
	want := func(m *Marker, strange bool) {
		t.Helper()
		if m.NeedsRejoin() != strange {
			t.Errorf("needs rejoin: %v", !strange)
		}
	}
	m := start(t, dir, "monday")
	want(m, true)
	m = start(t, dir, "monday") // killed before it rejoined
	want(m, true)
	must.NoError(t, m.MarkRejoined())
	want(start(t, dir, "monday"), false)
	m = start(t, dir, "tuesday") // power cut
	want(m, true)
	must.NoError(t, m.MarkClean())
	m = start(t, dir, "tuesday")
	want(m, true)
	must.NoError(t, m.MarkRejoined())
	must.NoError(t, m.MarkClean())
	want(start(t, dir, "wednesday"), false)
}

func TestWithoutBootIDOnlyCleanShutdownIsSafe(t *testing.T) {
	dir := t.TempDir()
	m := start(t, dir, "")
	must.NoError(t, m.Settle(orders))
	m = start(t, dir, "")
	wantSafe(t, m, orders, false, "")
	must.NoError(t, m.Settle(orders))
	must.NoError(t, m.MarkClean())
	wantSafe(t, start(t, dir, ""), orders, true, "")
}

func TestCopiedDirIsDetected(t *testing.T) {
	dir := t.TempDir()
	m := start(t, dir, "monday")
	must.NoError(t, m.Settle(orders))
	must.NoError(t, m.MarkClean())
	backup := filepath.Join(t.TempDir(), "backup")
	must.NoError(t, os.CopyFS(backup, os.DirFS(dir)))

	m = start(t, backup, "monday")
	if p := m.Previous(); !p.Restored || !p.Clean {
		t.Errorf("%+v", p)
	}
	wantSafe(t, m, orders, false, "copy")
	must.NoError(t, m.Settle(orders))
	wantSafe(t, start(t, backup, "monday"), orders, true, "") // the copy now has its own identity
	wantSafe(t, start(t, dir, "monday"), orders, true, "")    // the original is unaffected

	now := identity{ID: "a", Inode: 1, Device: 2, Modified: 3}
	for name, was := range map[string]identity{
		"another file":  {ID: "b", Inode: 1, Device: 2, Modified: 3},
		"another inode": {ID: "a", Inode: 9, Device: 2, Modified: 3},
		"another time":  {ID: "a", Inode: 1, Device: 2, Modified: 9},
	} {
		if !was.copied(now) {
			t.Errorf("%s was not detected as a copy", name)
		}
	}
}

func TestCorruptMarkerCountsAsMissing(t *testing.T) {
	dir := t.TempDir()
	m := start(t, dir, "monday")
	must.NoError(t, m.Settle(orders))
	path := filepath.Join(dir, "running")
	whole, err := os.ReadFile(path)
	must.NoError(t, err)
	for n := range whole {
		must.NoError(t, os.WriteFile(path, whole[:n], 0o600))
		m, err := openAs(dir, "monday")
		must.NoError(t, err)
		if !m.Previous().Missing {
			t.Fatalf("truncated to %d bytes: %+v", n, m.Previous())
		}
	}
	flipped := append([]byte(nil), whole...)
	flipped[len(flipped)/2] ^= 1
	must.NoError(t, os.WriteFile(path, flipped, 0o600))
	wantSafe(t, start(t, dir, "monday"), orders, false, "no shutdown marker")

	must.NoError(t, os.WriteFile(path, whole, 0o600))
	must.NoError(t, os.Remove(filepath.Join(dir, "identity")))
	wantSafe(t, start(t, dir, "monday"), orders, false, "copy")
}

// obstruct makes a write of path fail before the rename, as on a full disk.
func obstruct(t *testing.T, path string) (end func()) {
	t.Helper()
	must.NoError(t, os.MkdirAll(filepath.Join(path+".new", "taken"), 0o700))
	return func() { must.NoError(t, os.RemoveAll(path+".new")) }
}

func TestFailedWriteKeepsOldMarker(t *testing.T) {
	dir := t.TempDir()
	m := start(t, dir, "monday")
	must.NoError(t, m.Settle(orders))
	end := obstruct(t, m.path())
	for _, write := range []func() error{m.MarkRunning, m.MarkClean, func() error { return m.Settle(events) }, func() error { return m.MarkUnclean(orders, "x") }} {
		if err := write(); err == nil || !strings.Contains(err.Error(), dir) {
			t.Errorf("error: %v", err)
		}
	}
	wantSafe(t, m, events, false, "")
	end()
	m, err := openAs(dir, "monday")
	must.NoError(t, err)
	if m.Previous() != (Previous{SameBoot: true, SameMount: true}) {
		t.Errorf("%+v", m.Previous())
	}
	wantSafe(t, m, orders, true, "")
}

func TestBootIDIsStable(t *testing.T) {
	dir := t.TempDir()
	m, err := Open(dir)
	must.NoError(t, err)
	must.NoError(t, m.MarkRunning())
	m, err = Open(dir)
	must.NoError(t, err)
	if m.Previous().SameBoot != (hostOf(t.TempDir()).boot != "") {
		t.Errorf("%+v on %q", m.Previous(), hostOf(t.TempDir()).boot)
	}
}

func TestFsyncTreeReportsErrors(t *testing.T) {
	dir := t.TempDir()
	must.NoError(t, os.MkdirAll(filepath.Join(dir, "a", "b"), 0o700))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "a", "b", "1.blk"), []byte("x"), 0o600))
	must.NoError(t, os.Symlink("nowhere", filepath.Join(dir, "a", "dangling")))
	must.NoError(t, FsyncTree(dir))
	link := filepath.Join(t.TempDir(), "link")
	must.NoError(t, os.Symlink(dir, link))
	must.NoError(t, FsyncTree(link))
	if err := FsyncTree(filepath.Join(dir, "none")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing directory: %v", err)
	}
}

func FuzzMarker(f *testing.F) {
	f.Add([]byte(`{"boot":"b","settled":{"A@b":true},"doubted":null}`))
	f.Add([]byte("null"))
	f.Fuzz(func(t *testing.T, body []byte) {
		if again, err := Unseal(Seal(body)); err != nil || string(again) != string(body) {
			t.Fatalf("round trip of %q: got %q, %v", body, again, err)
		}
		if r, err := decodeRecord(body); err == nil {
			r.clone().Settled["x"] = true
		}
		if _, err := Unseal(body); err != nil && !errors.Is(err, errChecksum) {
			t.Fatal(err)
		}
	})
}

// Each log is on disk when its call returns.
func TestConcurrentSettle(t *testing.T) {
	dir := t.TempDir()
	m, err := openAs(dir, "one boot")
	if err != nil {
		t.Fatal(err)
	}
	var settling sync.WaitGroup
	for i := range 50 {
		settling.Go(func() {
			stream := fmt.Sprintf("LOG%d@us-east", i)
			if err := m.Settle(stream); err != nil {
				t.Error(err)
			}
			if after, err := openAs(dir, "one boot"); err != nil {
				t.Error(err)
			} else if safe, why := after.TailSafe(stream); !safe {
				t.Errorf("%s: %s", stream, why)
			}
		})
	}
	settling.Wait()
}
