package wal

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/internal/testkit/must"
)

func options(fsys vfs.FS) Options { return Options{FS: fsys, Dir: "wal", ID: 7, FileBytes: 4096} }

func (h hardState) proto() *raftpb.HardState {
	return &raftpb.HardState{Term: new(h.term), Vote: new(h.vote), Commit: new(h.commit)}
}

// entries returns the entries from first to last, with 200 bytes each.
func entries(first, last, term uint64) []*raftpb.Entry {
	var result []*raftpb.Entry
	for index := first; index <= last; index++ {
		result = append(result, &raftpb.Entry{Index: new(index), Term: new(term), Data: fmt.Appendf(nil, "%100d%100d", index, term)})
	}
	return result
}

func sameEntry(a, b *raftpb.Entry) bool {
	return a.GetIndex() == b.GetIndex() && a.GetTerm() == b.GetTerm() && a.GetType() == b.GetType() && bytes.Equal(a.Data, b.Data)
}

// positions returns the index and term of each entry, as in "1/1 2/1".
func positions(entries []*raftpb.Entry) string {
	var words []string
	for _, entry := range entries {
		words = append(words, fmt.Sprintf("%d/%d", entry.GetIndex(), entry.GetTerm()))
	}
	return strings.Join(words, " ")
}

// fixture is a WAL whose methods stop the test on an error.
type fixture struct {
	*WAL
	t    *testing.T
	disk *vfstest.Disk
}

func newFixture(t *testing.T, seed uint64) *fixture {
	disk := vfstest.New(seed)
	return &fixture{must.Get(Create(options(disk), Position{}, nil))(t), t, disk}
}

// store saves and syncs. It returns the offset of the first record.
func (f *fixture) store(hard hardState, entries []*raftpb.Entry) int64 {
	f.t.Helper()
	offset := f.records.offset
	must.NoError(f.t, f.Save(hard.proto(), entries))
	must.NoError(f.t, f.Sync())
	return offset
}

// reopen restarts after a kill, and expects entries at the positions in want.
func (f *fixture) reopen(after Position, want string) hardState {
	f.t.Helper()
	f.disk.Kill()
	w, recovered, err := Open(options(f.disk), after)
	must.NoError(f.t, err)
	if got := positions(recovered.Entries); got != want {
		f.t.Fatalf("recovered %q, want %q", got, want)
	}
	f.WAL = w
	return hardStateOf(recovered.HardState)
}

// wantLoss restarts after a kill, and expects a loss with salvaged entries at the positions in want.
func (f *fixture) wantLoss(after Position, want string) *LossError {
	f.t.Helper()
	f.disk.Kill()
	before := f.disk.Ops()
	_, _, err := Open(options(f.disk), after)
	loss, ok := errors.AsType[*LossError](err)
	if !ok {
		f.t.Fatalf("got %v, want a loss", err)
	}
	if got := positions(loss.Salvaged); got != want {
		f.t.Fatalf("%v: salvaged %q, want %q", loss, got, want)
	}
	if f.disk.Ops() != before {
		f.t.Fatal("Open changed the files")
	}
	return loss
}

func (f *fixture) wantLogFiles(want ...uint64) {
	f.t.Helper()
	var got []uint64
	for _, name := range must.Get(f.disk.List("wal"))(f.t) {
		if number, ok := parseName(name); ok {
			got = append(got, number)
		}
	}
	if !slices.Equal(got, want) {
		f.t.Fatalf("the files are %v, want %v", got, want)
	}
}

func TestReleaseKeepsTheHardStateAndLaterEntries(t *testing.T) {
	f := newFixture(t, 1)
	f.store(hardState{1, 3, 2}, entries(1, 2, 1))
	must.NoError(t, f.Cut())
	f.store(hardState{}, entries(3, 4, 1))
	must.NoError(t, f.Cut())
	must.NoError(t, f.Cut())
	must.NoError(t, f.Release(1))
	f.wantLogFiles(1, 2, 3)
	must.NoError(t, f.Release(3))
	f.wantLogFiles(2, 3)
	if hard := f.reopen(Position{2, 1}, "3/1 4/1"); hard != (hardState{1, 3, 2}) {
		t.Errorf("the hard state is %v", hard)
	}
	must.NoError(t, f.Release(4))
	f.wantLogFiles(4)
	f.wantLoss(Position{3, 1}, "")
}

func TestReleaseRemovesFilesThatReappear(t *testing.T) {
	for seed := range uint64(20) {
		f := newFixture(t, seed)
		for index := range uint64(4) {
			f.store(hardState{}, entries(index+1, index+1, 1))
			must.NoError(t, f.Cut())
		}
		must.NoError(t, f.Release(3))
		f.disk.PowerCut()
		f.reopen(Position{3, 1}, "4/1")
		must.NoError(t, f.Release(3))
		f.wantLogFiles(4, 5, 6)
	}
}

func TestSaveBeginsANewFileAtTheSizeLimit(t *testing.T) {
	f := newFixture(t, 1)
	for index := range uint64(40) {
		must.NoError(t, f.Save(nil, entries(index+1, index+1, 1)))
	}
	f.wantLogFiles(1, 2, 3)
}

func TestCommitIndexAloneCostsNoIO(t *testing.T) {
	f := newFixture(t, 1)
	f.store(hardState{1, 0, 0}, entries(1, 2, 1))
	before := f.disk.Ops()
	must.NoError(t, f.Sync())
	must.NoError(t, f.Save(hardState{1, 0, 2}.proto(), nil))
	if ops := f.disk.Ops() - before; ops != 0 {
		t.Errorf("%d operations", ops)
	}
	must.NoError(t, f.Sync())
	f.disk.PowerCut()
	if hard := f.reopen(Position{}, "1/1 2/1"); hard.commit != 2 {
		t.Errorf("the commit index is %d", hard.commit)
	}
}

// etcd #22442
func TestTruncationBelowThePositionIsReplayed(t *testing.T) {
	f := newFixture(t, 1)
	f.store(hardState{}, entries(1, 6, 1))
	f.store(hardState{}, entries(3, 3, 2))
	f.reopen(Position{4, 2}, "")
}

// etcd #10219
func TestCrashBetweenSnapshotAndHardStateCommitsThePosition(t *testing.T) {
	f := newFixture(t, 1)
	f.store(hardState{1, 0, 1}, entries(1, 2, 1))
	if hard := f.reopen(Position{8, 1}, ""); hard.commit != 8 {
		t.Errorf("the commit index is %d", hard.commit)
	}
	f.store(hardState{}, entries(9, 9, 1))
	f.reopen(Position{8, 1}, "9/1")
}

func TestSnapshotDiscardsTheHistoryThatItReplaces(t *testing.T) {
	snapshot := Position{3, 2}
	steps := map[string]func(*fixture){
		"nothing":    func(*fixture) {},
		"hard state": func(f *fixture) { f.store(hardState{4, 0, 3}, nil) },
		"restart":    func(f *fixture) { f.reopen(snapshot, "") },
		"checkpoint": func(f *fixture) {
			must.NoError(f.t, f.Cut())
			must.NoError(f.t, f.Release(snapshot.Index))
		},
	}
	for first := range steps {
		for second := range steps {
			// Entries of a higher term than the snapshot's may belong to either history.
			for _, stale := range [][]*raftpb.Entry{nil, entries(4, 5, 3)} {
				t.Run(fmt.Sprintf("%s, %s, %d stale", first, second, len(stale)), func(t *testing.T) {
					f := newFixture(t, 1)
					f.store(hardState{1, 0, 1}, entries(1, 3, 1))
					f.store(hardState{3, 0, 1}, stale)
					steps[first](f)
					steps[second](f)
					f.store(hardState{4, 0, 3}, entries(4, 4, 4))
					f.reopen(snapshot, "4/4")
					steps["checkpoint"](f)
					f.reopen(snapshot, "4/4")
				})
			}
		}
	}
}

// A manifest that a killed process has written may be readable at one start, and gone after a power failure.
func TestOpenStoresNothingThatDependsOnThePosition(t *testing.T) {
	f := newFixture(t, 1)
	f.store(hardState{1, 0, 1}, entries(1, 4, 1))
	f.reopen(Position{3, 2}, "")
	must.NoError(t, f.Close())
	if hard := f.reopen(Position{1, 1}, "2/1 3/1 4/1"); hard.commit != 1 {
		t.Errorf("the commit index is %d", hard.commit)
	}
}

func TestManifestOlderThanASnapshotIsALoss(t *testing.T) {
	f := newFixture(t, 1)
	f.store(hardState{1, 0, 2}, entries(1, 2, 1))
	f.store(hardState{1, 0, 8}, nil)
	f.wantLoss(Position{1, 1}, "2/1")
	f.reopen(Position{8, 1}, "")
	f.store(hardState{}, entries(9, 9, 1))
	f.wantLoss(Position{1, 1}, "2/1 9/1")
}

// Prometheus #7835
func TestFirstFailureFailsAllLaterCalls(t *testing.T) {
	for name, c := range map[string]struct {
		inject func(*vfstest.Disk)
		want   error
	}{
		"write":     {func(d *vfstest.Disk) { d.FailWrite(1) }, syscall.EIO},
		"sync":      {func(d *vfstest.Disk) { d.FailSync(1) }, syscall.EIO},
		"close":     {func(d *vfstest.Disk) { d.FailClose(1) }, syscall.EIO},
		"full disk": {func(d *vfstest.Disk) { d.SetCapacity(300) }, syscall.ENOSPC},
	} {
		f := newFixture(t, 1)
		c.inject(f.disk)
		first := errors.Join(f.Save(nil, entries(1, 2, 1)), f.Cut())
		f.disk.SetCapacity(1 << 20)
		before := f.disk.Ops()
		for i, err := range []error{first, f.Save(nil, entries(3, 3, 1)), f.Sync(), f.Cut(), f.Release(2), f.Close()} {
			if !errors.Is(err, c.want) {
				t.Errorf("%s, call %d: got %v, want %v", name, i, err, c.want)
			}
		}
		if f.disk.Ops() != before {
			t.Errorf("%s: the WAL was written after the failure", name)
		}
		if err := f.Sync(); err != ErrClosed || f.Close() != nil {
			t.Errorf("%s: got %v after Close", name, err)
		}
	}
}

func TestRecordsOfAFailedSyncAreDurableOnceReturned(t *testing.T) {
	for seed := range uint64(20) {
		f := newFixture(t, seed)
		f.store(hardState{}, entries(1, 1, 1))
		must.NoError(t, f.Save(nil, entries(2, 5, 1)))
		f.disk.FailSync(1)
		if f.Sync() == nil {
			t.Fatal("Sync succeeded")
		}
		f.reopen(Position{}, "1/1 2/1 3/1 4/1 5/1")
		f.disk.PowerCut()
		f.reopen(Position{}, "1/1 2/1 3/1 4/1 5/1")
	}
}

func TestOpenNeedsSpaceOnlyForTheUnsyncedTail(t *testing.T) {
	const capacity = 3500
	f := newFixture(t, 1)
	f.disk.SetCapacity(capacity)
	f.store(hardState{}, entries(1, 8, 1))
	if err := f.Save(nil, []*raftpb.Entry{{Index: new(uint64(9)), Data: make([]byte, capacity)}}); !vfs.IsFull(err) {
		t.Fatalf("got %v", err)
	}
	f.disk.Kill()
	if _, _, err := Open(options(f.disk), Position{}); !vfs.IsFull(err) {
		t.Fatalf("got %v", err)
	}
	f.disk.SetCapacity(capacity + 100)
	f.reopen(Position{}, positions(entries(1, 8, 1)))
}

func TestInterruptedCreateLeavesTheOldWALTheNewOneOrALoss(t *testing.T) {
	const operations = 25
	for seed := range uint64(20 * operations) {
		f := newFixture(t, seed)
		f.store(hardState{1, 0, 0}, entries(1, 1, 1))
		must.NoError(t, f.Cut())
		f.store(hardState{}, entries(2, 2, 1))
		f.disk.CrashAfter(int(seed % operations))
		_, createErr := Create(options(f.disk), Position{}, hardState{term: 5}.proto())
		f.disk.PowerCut()

		_, recovered, err := Open(options(f.disk), Position{})
		_, lost := errors.AsType[*LossError](err)
		got := fmt.Sprint(recovered.HardState.GetTerm(), len(recovered.Entries))
		isOldOrLost := got == "1 2" || lost
		if got != "5 0" && (createErr == nil || !isOldOrLost) {
			t.Fatalf("seed %d: Create: %v; Open: %s, %v", seed, createErr, got, err)
		}
		must.Get(Create(options(f.disk), Position{9, 9}, nil))(t)
		f.disk.PowerCut()
		f.reopen(Position{9, 9}, "")
	}
}

func TestEntryMayBeLargerThanAFile(t *testing.T) {
	o := Options{FS: vfs.OS(t.TempDir()), Dir: "wal"}
	want := entries(1, 3, 1)
	want[1].Data = bytes.Repeat([]byte("large"), 16<<20)
	w := must.Get(Create(o, Position{}, nil))(t)
	must.NoError(t, w.Save(nil, want[:2]))
	must.NoError(t, w.Save(nil, want[2:]))
	if size := cap(w.records.buffer); size > maxIdleBuffer {
		t.Errorf("a buffer of %d bytes is retained", size)
	}
	must.NoError(t, w.Close())
	w, recovered, err := Open(o, Position{})
	must.NoError(t, err)
	defer w.Close()
	if !slices.EqualFunc(recovered.Entries, want, sameEntry) {
		t.Errorf("recovered %s", positions(recovered.Entries))
	}
}

func TestSaveDoesNotAllocate(t *testing.T) {
	w := must.Get(Create(Options{FS: vfs.OS(t.TempDir()), Dir: "wal"}, Position{}, nil))(t)
	defer w.Close()
	batch := entries(1, 3, 1)
	hs := hardState{term: 1}.proto()
	allocations := testing.AllocsPerRun(500, func() {
		*hs.Term++
		must.NoError(t, w.Save(hs, batch))
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func BenchmarkSaveAndSync(b *testing.B) {
	for _, size := range []int{512, 4 << 10, 64 << 10, 1 << 20} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			w := must.Get(Create(Options{FS: vfs.OS(b.TempDir()), Dir: "wal"}, Position{}, nil))(b)
			defer w.Close()
			var index uint64
			batch := []*raftpb.Entry{{Index: &index, Data: bytes.Repeat([]byte{1}, size)}}
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for b.Loop() {
				index++
				must.NoError(b, w.Save(nil, batch))
				must.NoError(b, w.Sync())
			}
		})
	}
}
