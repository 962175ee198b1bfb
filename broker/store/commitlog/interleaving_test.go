package commitlog

import (
	"errors"
	"math"
	"syscall"
	"testing"

	"geomq/broker/log/part"
	"geomq/broker/log/part/parttest"
	"geomq/geo"
	"geomq/geo/entry"
)

// newWithDeletion returns a log whose oldest segment is the only one with a hidden entry.
func newWithDeletion(t *testing.T) (*owner, *observedFS) {
	t.Helper()
	o, files := newObserved(t, Config{})
	o.append(o.newEntries(200))
	must(t, o.checkpoint())
	o.delete(geo.Ranges{{First: 2, Last: 2}})
	return o, files
}

func TestMutationsDuringARewriteAreKept(t *testing.T) {
	for name, mutate := range map[string]func(*owner){
		"delete":   func(o *owner) { o.delete(geo.Ranges{{First: 1, Last: 4}}) },
		"trim":     func(o *owner) { o.trim(9) },
		"trim all": func(o *owner) { o.trim(150) },
		"append":   func(o *owner) { o.append(o.newEntries(30)) },
	} {
		t.Run(name, func(t *testing.T) {
			for _, early := range []bool{true, false} {
				o, files := newWithDeletion(t)
				hook := &files.beforeSync
				if early {
					must(t, o.check()) // loads the index, during which the mutation would wait
					hook = &files.beforeOpen
				}
				*hook = func() { mutate(o) }
				if done, err := o.Rewrite(true); !done || *hook != nil {
					t.Fatalf("got %t, %v", done, err)
				}
				must(t, o.finish())
			}
		})
	}
}

func TestStateOmitsTheOffsetsAppendedDuringItsSync(t *testing.T) {
	for _, first := range []geo.Offset{1, 215} {
		o, files := newWithDeletion(t)
		o.append(o.newEntries(10))
		applied := len(o.wal)
		files.beforeSync = func() {
			o.append(o.newEntries(10))
			o.lose(230)
			o.delete(geo.Ranges{{First: 205, Last: 216}})
			o.trim(first)
		}
		must(t, o.checkpoint())
		o.manifest.applied = applied
		o.manifest.model.Delete(geo.Ranges{{First: 211, Last: 230}})
		o.manifest.model.Last = 210
		o.manifest.model.Trimmed = min(first-1, 210)
		o.disk.PowerCut()
		must(t, o.restart())
		must(t, o.finish())
	}
}

func TestReaderContinuesInTheSegmentThatReplacesItsOwn(t *testing.T) {
	for _, atIndex := range []bool{true, false} {
		for _, release := range []bool{true, false} {
			o, files := newWithDeletion(t)
			old := o.segments[0]
			o.options.Cache = NewCache(1 << 20)
			_, err := o.loadIndex(&view{segment: old, layout: old.layout}, nil, !atIndex)
			must(t, err)
			files.beforeOpen = func() {
				if atIndex { // as if the rewrite had loaded the index before the reader began
					old.indexMu.Unlock()
					defer old.indexMu.Lock()
				}
				must(t, erase(o))
				if release {
					must(t, o.checkpoint())
				}
			}
			var batch part.Batch
			must(t, o.reader.ReadBatch(1, 1<<20, &batch))
			must(t, parttest.CompareEntries(batch.Entries, o.model.Entries))
			must(t, o.check())
		}
	}
}

func TestDeletionAffectsAReaderInTheSameChunk(t *testing.T) {
	o, _ := newWithDeletion(t)
	read := func(offset geo.Offset) error {
		return o.reader.Read(geo.Range{First: offset, Last: offset}, part.Canonical, func(*entry.Entry) bool { return true })
	}
	must(t, read(1))
	o.delete(geo.Ranges{{First: 1, Last: 1}})
	if _, isHole := errors.AsType[*part.HoleError](read(1)); !isHole {
		t.Error("the deleted entry can still be read")
	}
}

func TestDeletionDuringARepairStaysInEffect(t *testing.T) {
	o, files := newObserved(t, Config{})
	o.append(o.newEntries(5))
	peer := o.peer(t)
	peer.append(peer.newEntries(5))
	o.lose(10)
	must(t, o.checkpoint())
	must(t, o.check())
	data, _, err := peer.Export(geo.Range{First: 6, Last: 10}, math.MaxInt)
	must(t, err)
	deleted := geo.Ranges{{First: 7, Last: 7}}
	files.beforeOpen = func() { o.Delete(deleted) } // the repair has chosen its offsets, and begins to copy
	must(t, o.Repair(data))
	peer.model.Delete(deleted)
	must(t, o.checkAgainst(&peer.model))
}

func TestExportEndsWhereATrimOvertakesIt(t *testing.T) {
	o, files := newWithDeletion(t)
	must(t, o.check())
	before := o.model
	files.beforeOpen = func() { o.trim(100) }
	data, covered, err := o.Export(everything, math.MaxInt)
	must(t, err)
	entries, err := Entries(data)
	must(t, errors.Join(err, parttest.CompareEntries(entries, before.In(covered))))
}

func TestDamageThatARewriteOvertakesIsCountedAgain(t *testing.T) {
	o, files := newWithDeletion(t)
	bad := o.storedChunks(t)[1]
	files.beforeSync = func() { // the rewrite has read the chunk
		o.flip(bad.file, bad.position)
		must(t, o.scrub())
		if extent := o.reader.Extent(); extent.Absent != 1+bad.Covers.Len() {
			t.Errorf("%d offsets are absent", extent.Absent)
		}
	}
	must(t, erase(o))
	must(t, o.finish())
}

// If the kernel fails to write unsynced bytes, it may drop them from its cache. The WAL still has them, and only a sync reports that.
func TestRewriteDoesNotMakeALostWritePermanent(t *testing.T) {
	o, _ := newObserved(t, Config{})
	o.append(o.newEntries(20))
	must(t, o.Flush())
	o.delete(geo.Ranges{{First: 1, Last: 1}})
	lost := o.storedChunks(t)[1]
	o.disk.Corrupt(lost.file, lost.position, make([]byte, lost.size))
	o.disk.FailSync(2) // the first is that of the new file
	_, rewriteErr := o.Rewrite(true)
	if err := o.sync(); !errors.Is(rewriteErr, syscall.EIO) || !errors.Is(err, syscall.EIO) {
		t.Fatalf("the rewrite: %v, and the next sync: %v", rewriteErr, err)
	}
	must(t, o.restart())
	must(t, o.finish())
}
