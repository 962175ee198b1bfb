package shard

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/geo/entry"
)

// filesIn returns the content of all files and directories below dir.
func filesIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	check(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !d.IsDir() {
			content, err = os.ReadFile(path)
		}
		files[path] = string(content)
		return err
	}))
	return files
}

func openStopped(t *testing.T, dir string) *Stopped {
	t.Helper()
	o := smallOptions(vfs.Overlay(dir))
	stopped, err := OpenStopped(o.Dir, o.Logs)
	check(t, err)
	t.Cleanup(func() { check(t, stopped.Close()) })
	return stopped
}

// withCheckpoint returns a shard whose first 40 entries are in segments, and which writes no further checkpoint.
func withCheckpoint(t *testing.T, dir string) *Solo {
	o := smallOptions(vfs.OS(dir))
	o.CheckpointBytes = 1 << 20
	s := openSolo(t, o)
	create(t, s, orders, Config{})
	publish(t, s, orders, 40)
	check(t, s.Checkpoint())
	return s
}

func TestStoppedShardReplaysItsWALAndChangesNoFile(t *testing.T) {
	dir := t.TempDir()
	s := withCheckpoint(t, dir)
	publish(t, s, orders, 10)
	check(t, commit(s, func(w *Writer) {
		tail := w.Tail(orders)
		tail.Trim(3)
		tail.Delete(spans(10, 12, 45, 47))
		tail.Restore([]entry.Entry{*message(11, "a", "m11"), *message(46, "a", "m46")}) // this rewrites segments
	}))
	create(t, s, keys, Config{})
	publish(t, s, keys, 2)
	check(t, s.Close())

	before := filesIn(t, dir)
	stopped := openStopped(t, dir)
	expectContents(t, stopped.shard, orders, spans(3, 9, 11, 11, 13, 44, 46, 46, 48, 50), nil)
	expectContents(t, stopped.shard, keys, spans(1, 2), nil)
	if parts := stopped.Parts(); len(parts) != 2 || parts[0].Uncommitted.Len() > 0 || stopped.Loss != nil || stopped.Torn {
		t.Errorf("got the parts %+v of %+v", parts, stopped)
	}
	if !maps.Equal(before, filesIn(t, dir)) {
		t.Error("reading has changed the directory")
	}
}

func TestStoppedShardReportsDamagedWAL(t *testing.T) {
	dir := t.TempDir()
	s := withCheckpoint(t, dir)
	publish(t, s, orders, 10)
	check(t, s.Close())
	files, err := filepath.Glob(filepath.Join(dir, "shard", walDir, "*.wal"))
	check(t, err)
	check(t, os.Truncate(files[len(files)-1], 200))
	if stopped := openStopped(t, dir); stopped.Loss == nil {
		t.Error("the truncation of the WAL is not reported")
	}
}

// The leader acknowledges an entry before its followers learn of the commit.
func TestStoppedMemberHasTheEntriesAfterItsCommitIndex(t *testing.T) {
	dir := t.TempDir()
	s := withCheckpoint(t, dir)
	check(t, s.Adopt(Generation{Number: 1}))
	publish(t, s, orders, 3)
	check(t, s.wal.Save(&raftpb.HardState{Term: new(uint64(soloTerm)), Commit: new(s.applied.Index)}, nil))
	publish(t, s, orders, 2)
	check(t, s.Close())

	stopped := openStopped(t, dir)
	expectContents(t, stopped.shard, orders, spans(1, 45), nil)
	if got, want := stopped.Parts()[0].Uncommitted, (geo.Range{First: 44, Last: 45}); got != want {
		t.Errorf("offsets %s are uncommitted, want %s", got, want)
	}
}
