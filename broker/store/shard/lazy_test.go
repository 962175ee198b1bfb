package shard

import (
	"errors"
	"maps"
	"path"
	"slices"
	"testing"

	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
)

var audit = geo.CommitLog{Log: "AUDIT", Queue: geo.SoleQueue, Origin: "us-east"}

// openLazy returns a shard without checkpoints, in which orders is lazy and audit is not.
func openLazy(t *testing.T, seed uint64) (*Solo, *vfstest.Disk, Options) {
	disk := vfstest.New(seed)
	o := smallOptions(disk)
	o.CheckpointBytes = 1 << 20
	s := openSolo(t, o)
	create(t, s, orders, Config{Lazy: true})
	create(t, s, audit, Config{})
	return s, disk, o
}

func lastAfterPowerCut(t *testing.T, disk *vfstest.Disk, o Options) geo.Offset {
	t.Helper()
	disk.PowerCut()
	store, err := openSolo(t, o).Read(orders)
	check(t, err)
	return store.Extent().Last
}

func TestLazyEntriesAreSyncedLater(t *testing.T) {
	const seeds, entries = 20, 5
	for name, sync := range map[string]func(*Solo){
		"never": nil,
		"by a tick": func(s *Solo) {
			s.Tick(epoch)
			check(t, s.Process())
		},
		"by another part": func(s *Solo) { publish(t, s, audit, 1) },
		"in a batch with another part": func(s *Solo) {
			check(t, commit(s, func(w *Writer) {
				w.Tail(audit).Append(message(1, "a", "m1"))
				w.Tail(orders).SaveCursors([]byte("x"), false)
			}))
		},
		"on request": func(s *Solo) {
			check(t, commit(s, func(w *Writer) {
				w.Tail(orders).SaveCursors([]byte("x"), false)
				w.Sync()
			}))
		},
	} {
		losses := 0
		for seed := range uint64(seeds) {
			s, disk, o := openLazy(t, seed)
			publish(t, s, orders, entries)
			if sync != nil {
				sync(s)
			}
			if lastAfterPowerCut(t, disk, o) < entries {
				losses++
			}
		}
		if (losses > 0) != (sync == nil) {
			t.Errorf("synced %s: %d of the seeds below %d have lost entries", name, losses, seeds)
		}
	}
}

func TestLazyEntriesAreSyncedDuringACheckpoint(t *testing.T) {
	for seed := range uint64(20) {
		s, disk, o := openLazy(t, seed)
		s.checkpointDue = true
		check(t, s.Advance())
		publish(t, s, orders, 5)
		if last := lastAfterPowerCut(t, disk, o); last != 5 {
			t.Errorf("seed %d: the log ends at %d", seed, last)
		}
	}
}

func TestLostLazyEntriesMakePartsUnclean(t *testing.T) {
	s, disk, o := openLazy(t, 1)
	before := disk.Clone()
	publish(t, s, orders, 5)
	o.Committed = s.Applied().Index
	for _, c := range []struct {
		disk    *vfstest.Disk
		unclean bool
	}{{disk.Clone(), false}, {before, true}} {
		o.Logs = smallOptions(c.disk).Logs
		if info, _ := openSolo(t, o).Part(orders); info.Unclean != c.unclean {
			t.Errorf("Unclean is %v, want %v", info.Unclean, c.unclean)
		}
	}
}

// The writeback of acknowledged entries fails, and the kernel drops their pages. The next process knows nothing of that.
func TestLazyEntriesLostInThePageCacheMakePartsUnclean(t *testing.T) {
	s, disk, o := openLazy(t, 1)
	files := slices.DeleteFunc(disk.Files(), func(name string) bool { return path.Ext(name) != ".wal" })
	name := slices.Max(files)
	onDisk, err := vfs.ReadFile(disk, name)
	check(t, err)
	publish(t, s, orders, 1)
	disk.Kill()
	check(t, vfs.Replace(disk, name, onDisk))
	if info, _ := openSolo(t, o).Part(orders); !info.Unclean {
		t.Error("the part is clean, so it would reuse the offset of the lost entry")
	}
}

func TestPeekSeesUncheckpointedPartsAndChangesNothing(t *testing.T) {
	s, disk, o := openLazy(t, 1)
	check(t, s.Checkpoint())
	later := geo.CommitLog{Log: "LATER", Queue: geo.SoleQueue, Origin: "us-east"}
	create(t, s, later, Config{})
	check(t, commit(s, func(w *Writer) {
		check(t, w.Tail(later).SetMetadata(map[string]string{"k": "v"}))
		w.Tail(audit).Remove()
	}))
	disk.Kill()
	files := disk.Files()
	infos, err := Peek(disk, o.Dir)
	check(t, err)
	found := map[geo.CommitLog]string{}
	for _, info := range infos {
		found[info.ID] = info.Metadata["k"]
	}
	if want := (map[geo.CommitLog]string{orders: "", later: "v"}); !maps.Equal(found, want) || !slices.Equal(disk.Files(), files) {
		t.Errorf("found %v, want %v; the files were %q, and are %q", found, want, files, disk.Files())
	}
}

func TestDiscardDropsTheBatchesThatWait(t *testing.T) {
	s, _, _ := openLazy(t, 1)
	publish(t, s, audit, 1)
	var outcome error
	w := s.Writer()
	w.Lock()
	w.Tail(audit).Append(message(2, "a", "m2"))
	w.After(func(err error) { outcome = err })
	w.Unlock()

	s.Discard()
	check(t, s.Process())
	if !errors.Is(outcome, ErrUnknown) {
		t.Errorf("the outcome is %v", outcome)
	}
	if next := inspect(s, audit, (*Tail).Next); next != 2 {
		t.Errorf("the next offset is %d, want 2", next)
	}
}
