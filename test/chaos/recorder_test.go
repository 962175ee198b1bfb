package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/server/datadir"
	"geomq/broker/store/vfs"
	"geomq/broker/store/wal"
	"geomq/internal/sys"
	"geomq/internal/testkit/must"
)

// recording is a directory in which the test itself acts as the process.
type recording struct {
	*recorder
	t *testing.T
}

// newRecording records a directory in which the script setup has run.
func newRecording(t *testing.T, setup string) recording {
	if runtime.GOOS != "linux" {
		t.Skip("power cuts need Linux")
	}
	data := filepath.Join(t.TempDir(), "data")
	must.NoError(t, os.Mkdir(data, 0o700))
	must.NoError(t, recording{&recorder{data: data}, t}.script(setup))
	return recording{must.Get(newRecorder(data))(t), t}
}

// intercept runs f, and records its syncs.
func (r recording) intercept(f func() error) {
	var err error
	stop := must.Get(interceptSyncs(r.recorder, func() { err = f() }))(r.t)
	stop()
	must.NoError(r.t, err)
}

// powerCut ends the recording at one time, and rolls it back from another.
func (r recording) powerCut(seed uint64, end, at time.Time, strict bool) {
	must.NoError(r.t, r.end(end))
	back := rollback{recorder: r.recorder, rng: rand.New(rand.NewPCG(seed, 0)), cut: at, strict: strict}
	must.NoError(r.t, back.run())
}

// script runs commands that are separated by semicolons, such as "write f text; sync f".
func (r recording) script(commands string) error {
	var errs []error
	for command := range strings.SplitSeq(commands, ";") {
		var verb, name, argument string
		_, _ = fmt.Sscan(command, &verb, &name, &argument)
		path := filepath.Join(r.data, name)
		flags := map[string]int{"write": 0, "append": os.O_APPEND, "o_sync": os.O_SYNC}
		switch verb {
		case "write", "append", "o_sync":
			file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|flags[verb], 0o600)
			_, writeErr := file.WriteString(argument)
			errs = append(errs, err, writeErr, file.Close())
		case "sync":
			errs = append(errs, sys.Fsync(path))
		case "mkdir":
			errs = append(errs, os.MkdirAll(path, 0o700))
		case "remove":
			errs = append(errs, os.RemoveAll(path))
		case "rename":
			errs = append(errs, os.Rename(path, filepath.Join(r.data, argument)))
		}
	}
	return errors.Join(errs...)
}

// files returns the base names and contents of all files.
func (r recording) files() string {
	var files []string
	must.NoError(r.t, filepath.WalkDir(r.data, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, entry.Name()+"="+string(must.Get(os.ReadFile(path))(r.t)))
		}
		return err
	}))
	return strings.Join(files, " ")
}

// A WAL file is larger than the files whose contents are copied at each sync. What is appended after a sync must be at risk nevertheless.
func TestPowerCutTruncatesOrTearsUnsyncedTailOfLargeWAL(t *testing.T) {
	synced, unsynced := strings.Repeat("s", 2*maxSyncCopy), strings.Repeat("u", 16*atomicWrite)
	truncated := map[bool]bool{}
	for seed := range uint64(16) {
		r := newRecording(t, "write 1.wal "+synced)
		at := time.Now()
		r.intercept(func() error { return r.script("append 1.wal s; sync 1.wal; append 1.wal " + unsynced) })
		r.powerCut(seed, time.Now(), at, false)
		tail, kept := strings.CutPrefix(r.files(), "1.wal=s"+synced)
		if !kept || tail == unsynced {
			t.Fatalf("seed %d: the synced bytes are kept: %t, and %d others", seed, kept, len(tail))
		}
		truncated[tail == ""] = true
	}
	if len(truncated) != 2 {
		t.Errorf("all seeds have the same outcome; truncated: %v", truncated)
	}
}

func TestPowerCutKeepsOnlyWhatWasSynced(t *testing.T) {
	const streams = "mkdir jetstream/a; mkdir jetstream/b; write jetstream/a/1.blk x"
	for _, c := range []struct {
		name, setup, script, want string
		strict                    bool
	}{
		{name: "new file", script: "write f new; sync f; sync .", want: "f=new"},
		{name: "new file, unsynced", script: "write f new; sync .", want: "f="},
		{name: "new file, unsynced directory", script: "write f new; sync f"},
		{name: "new directory, unsynced parent", script: "mkdir d; write d/f new; sync d/f; sync d"},
		{name: "sync of the directory too early", script: "sync .; write f new; sync f"},
		{name: "replacement", setup: "write f old", script: "write t new; sync t; rename t f; sync .", want: "f=new"},
		{name: "replacement, unsynced", setup: "write f old", script: "write t new; rename t f; sync .", want: "f="},
		{name: "replacement, unsynced directory", setup: "write f old", script: "write t new; sync t; rename t f", want: "f=old"},
		{name: "overwrite", setup: "write f old", script: "write f one; sync f; write f two", want: "f=one"},
		{name: "append", setup: "write f a", script: "append f b; sync f; append f c", want: "f=ab"},
		{name: "O_SYNC", script: "o_sync t new; rename t f; sync .", want: "f=new"},
		{name: "removal", setup: "mkdir d; write d/f old; write g old", script: "remove g; sync .; remove d", want: "f=old"},
		{name: "renamed directory", script: "mkdir d; write d/f new; sync d/f; sync d; rename d e; sync .", want: "f=new"},

		{name: "block, unsynced", setup: streams, script: "append jetstream/a/1.blk y; write jetstream/b/2.blk z", want: "1.blk=x"},
		{name: "journal", setup: streams, script: "write jetstream/b/2.blk; append jetstream/a/1.blk y; sync jetstream/a/1.blk; write f new",
			want: "1.blk=xy 2.blk="},
		{name: "replacement in the journal", setup: streams, script: "write jetstream/a/t y; rename jetstream/a/t jetstream/a/1.blk; sync jetstream/b",
			want: "1.blk=y"},
		{name: "strict", setup: streams, strict: true, want: "1.blk=x 2.blk=z",
			script: "write jetstream/b/2.blk z; sync jetstream/b/2.blk; sync jetstream/b; write jetstream/b/3.blk z; sync jetstream/b/3.blk"},
		{name: "strict, moved", setup: streams, strict: true, want: "1.blk=x",
			script: "rename jetstream/a/1.blk jetstream/b/1.blk; sync jetstream/b/1.blk"},
		{name: "strict, unsynced parent", setup: streams, strict: true, want: "1.blk=x",
			script: "mkdir jetstream/c; write jetstream/c/2.blk z; sync jetstream/c/2.blk; sync jetstream/c"},
	} {
		t.Run(c.name, func(t *testing.T) {
			// The cut is dated before the script, so every seed rolls back as far as it may.
			for seed := range uint64(4) {
				r := newRecording(t, c.setup)
				at := time.Now()
				r.intercept(func() error { return r.script(c.script) })
				r.powerCut(seed, time.Now(), at, c.strict)
				if got := r.files(); got != c.want {
					t.Errorf("seed %d: the files are %q, want %q", seed, got, c.want)
				}
			}
		})
	}
}

func TestPowerCutKeepsOldWritesAndTheirInodes(t *testing.T) {
	r := newRecording(t, "write f first")
	began := time.Now()
	must.NoError(t, r.script("write t second; rename t f"))
	second := inodeOf(must.Get(os.Stat(filepath.Join(r.data, "f")))(t))
	r.scan(began.Add(10 * time.Second))
	must.NoError(t, r.script("write t third; rename t f"))
	r.scan(began.Add(30 * time.Second))
	r.forget(began.Add(15 * time.Second))
	if links := must.Get(os.ReadDir(r.shadow))(t); len(links) != 2 {
		t.Errorf("%d files are kept, want 2", len(links))
	}
	if last := r.lastScanBefore(began.Add(29 * time.Second)); !last.Equal(began.Add(10 * time.Second)) {
		t.Errorf("the last scan is at %s, want 10 s", last.Sub(began))
	}
	r.powerCut(1, began.Add(30*time.Second), began.Add(30*time.Second), false)
	if got := r.files(); got != "f=second" || inodeOf(must.Get(os.Stat(filepath.Join(r.data, "f")))(t)) != second {
		t.Errorf("the files are %q, or the inode has changed", got)
	}
}

// The first record of each kind creates its directory.
func TestFirstRecordsInADataDirectorySurviveAPowerCut(t *testing.T) {
	const stream = "jetstream/APP/streams/S"
	for name, c := range map[string]struct {
		write  func(data, stream string) error
		exists func(data, stream string) bool
	}{
		"removal": {datadir.NoteRemoval, datadir.Removing},
	} {
		r := newRecording(t, "mkdir "+stream+"; write "+stream+`/meta.inf {"name":"S"}`)
		began := time.Now()
		r.intercept(func() error { return c.write(r.data, "S") })
		r.powerCut(1, time.Now(), began, false)
		if !c.exists(r.data, "S") {
			t.Errorf("the %s is lost", name)
		}
	}
}

// The WAL overwrites zeros, and calls fdatasync. The unsynced record either fits into those zeros, or extends the file.
func TestPowerCutUndoesUnsyncedRecordsOfAWAL(t *testing.T) {
	for size, unsynced := range map[int]int{1000: 20_000, 2 * maxSyncCopy: 20_000, 2000: 100_000} {
		r := newRecording(t, "")
		options := wal.Options{FS: vfs.OS(r.data), Dir: "wal"}
		entry := func(index uint64, size int) []*raftpb.Entry {
			return []*raftpb.Entry{{Index: &index, Data: bytes.Repeat([]byte{1}, size)}}
		}
		began := time.Now()
		var w *wal.WAL
		r.intercept(func() (err error) {
			if w, err = wal.Create(options, wal.Position{}, nil); err != nil {
				return err
			}
			return errors.Join(w.Save(nil, entry(1, size)), w.Sync(), w.Save(nil, entry(2, 1000)), w.Sync(), w.Save(nil, entry(3, unsynced)))
		})
		defer w.Close()
		r.powerCut(1, time.Now(), began, false)

		reopened, recovered, err := wal.Open(options, wal.Position{})
		must.NoError(t, err)
		defer reopened.Close()
		if len(recovered.Entries) != 2 {
			t.Errorf("size %d: recovered %d entries, want 2", size, len(recovered.Entries))
		}
	}
}

func TestRebootUpdatesChecksums(t *testing.T) {
	for _, c := range [][2]string{
		{"ae808324\nboot one", "d6cc826e\nboot two"},
		{"07d554f4\nboot one", "07d554f4\nboot two"},
		{"boot one", "boot two"},
	} {
		changed := strings.ReplaceAll(c[0], "one", "two")
		if got := string(fixChecksum([]byte(c[0]), []byte(changed))); got != c[1] {
			t.Errorf("%q becomes %q, not %q", c[0], got, c[1])
		}
	}
}
