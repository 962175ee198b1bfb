package shard

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"geomq/broker/log/part"
	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

func filesWith(disk *vfstest.Disk, text string) (names []string) {
	for _, name := range disk.Files() {
		if data, _ := vfs.ReadFile(disk, name); bytes.Contains(data, []byte(text)) {
			names = append(names, name)
		}
	}
	return names
}

// corruptText damages the first occurrence of a text in a file.
func corruptText(t *testing.T, disk *vfstest.Disk, name, text string) {
	t.Helper()
	data, err := vfs.ReadFile(disk, name)
	check(t, err)
	at := bytes.Index(data, []byte(text))
	if at < 0 {
		t.Fatalf("%s does not contain %q", name, text)
	}
	disk.Corrupt(name, int64(at), []byte("?"))
}

func TestNothingIsAcknowledgedOrReadBeforeItsSync(t *testing.T) {
	disk := vfstest.New(1)
	s := openSolo(t, smallOptions(disk))
	create(t, s, orders, Config{})
	var outcomes []error
	w := s.Writer()
	w.Lock()
	w.Tail(orders).Append(message(1, "a", "m1"))
	w.After(func(err error) { outcomes = append(outcomes, err) })
	w.Unlock()
	disk.FailSync(1)
	if err := s.Process(); err == nil {
		t.Fatal("the shard has continued after a failed sync")
	}
	expectContents(t, s.Shard, orders, nil, nil)
	_ = s.Close() // it repeats the failure
	if !slices.Equal(outcomes, []error{ErrUnknown}) || !sys.IsClosed(w.Done()) || w.Err() == nil {
		t.Errorf("the outcomes are %v, and the Writer's error is %v", outcomes, w.Err())
	}
}

func TestTailSeesBatchesInFlight(t *testing.T) {
	s := openSolo(t, smallOptions(vfstest.New(1)))
	expect := func(tail *Tail) bool {
		t.Helper()
		found, _ := tail.FindID([]byte("first"), epoch.UnixNano())
		last, err := tail.LastOf([]byte("a"))
		if found != 1 || last != 2 || err != nil || tail.LastID() != "third" || tail.Next() != 4 {
			t.Errorf("the ID is at %d, the subject at %d (%v), the last ID is %q, and the next offset %d", found, last, err, tail.LastID(), tail.Next())
		}
		return true
	}
	check(t, commit(s, func(w *Writer) {
		check(t, w.Create(orders, Config{DedupeWindow: time.Hour}, epoch))
		if err := w.Create(orders, Config{}, epoch); !errors.Is(err, ErrExists) {
			t.Errorf("a second creation returns %v", err)
		}
		tail := w.Tail(orders)
		tail.Append(message(1, "a", "first"))
		_, _ = tail.LastOf([]byte("a")) // it indexes the subjects so far
		tail.Append(message(2, "a", "second"))
		tail.Append(message(3, "b", "third"))
		expect(tail)
	}))
	inspect(s, orders, expect)
	if queued := inspect(s, orders, (*Tail).Queued); queued != 0 {
		t.Errorf("%d bytes are still queued", queued)
	}
}

func TestNextOffsetSurvivesRemovalOfAllEntries(t *testing.T) {
	disk := vfstest.New(1)
	s := openSolo(t, smallOptions(disk))
	create(t, s, orders, Config{})
	publish(t, s, orders, 30)
	check(t, commit(s, func(w *Writer) {
		w.Tail(orders).Delete(spans(20, 30))
		w.Tail(orders).Trim(20)
	}))
	s.addErasePass()
	check(t, settle(s))
	check(t, s.Checkpoint())
	disk.PowerCut()
	if next := inspect(openSolo(t, smallOptions(disk)), orders, (*Tail).Next); next != 31 {
		t.Errorf("the next offset is %d, want 31", next)
	}
}

func TestDeletedBytesLeaveTheDisk(t *testing.T) {
	disk := vfstest.New(1)
	s := openSolo(t, smallOptions(disk))
	create(t, s, orders, Config{Raw: true})
	s.Tick(epoch)
	check(t, commit(s, func(w *Writer) { w.Tail(orders).Append(message(1, "a", "a secret")) }))
	publish(t, s, orders, 3)
	check(t, s.Checkpoint())
	check(t, commit(s, func(w *Writer) { w.Tail(orders).Delete(spans(1, 1)) }))
	expectContents(t, s.Shard, orders, spans(2, 4), nil)
	if filesWith(disk, "a secret") == nil {
		t.Fatal("the test cannot see the entry's bytes")
	}
	for _, elapsed := range []time.Duration{eraseInterval, eraseInterval + maintenanceInterval} { // a rewrite, and a checkpoint
		s.Tick(epoch.Add(elapsed))
		check(t, settle(s))
	}
	if names := filesWith(disk, "a secret"); names != nil {
		t.Errorf("the deleted entry is still in %v", names)
	}
}

// An operator who purges a full disk must not wait for the timed checkpoint.
func TestLargeRemovalFreesItsSegmentsAtOnce(t *testing.T) {
	for name, remove := range map[string]func(*Tail){
		"trim":   func(tail *Tail) { tail.Trim(200) },
		"delete": func(tail *Tail) { tail.Delete(spans(1, 199)) },
	} {
		disk := vfstest.New(1)
		s := openSolo(t, smallOptions(disk))
		create(t, s, orders, Config{Raw: true})
		check(t, commit(s, func(w *Writer) { w.Tail(orders).Append(message(1, "a", "the oldest")) }))
		publish(t, s, orders, 200)
		check(t, s.Checkpoint())
		check(t, settle(s))
		check(t, commit(s, func(w *Writer) { remove(w.Tail(orders)) }))
		for _, elapsed := range []time.Duration{0, maintenanceInterval} { // a rewrite needs a second checkpoint
			s.Tick(epoch.Add(elapsed))
			check(t, s.Process())
			check(t, settle(s))
		}
		if names := filesWith(disk, "the oldest"); names != nil {
			t.Errorf("%s: the oldest entry is still in %v", name, names)
		}
	}
}

func TestRemovedPartEndsItsReadersAndFiles(t *testing.T) {
	disk := vfstest.New(1)
	s := openSolo(t, smallOptions(disk))
	create(t, s, orders, Config{Raw: true, DedupeWindow: time.Hour})
	publish(t, s, orders, 20)
	check(t, s.Checkpoint())
	reader, err := s.Read(orders)
	check(t, err)
	check(t, commit(s, func(w *Writer) {
		w.Tail(orders).Remove()
		check(t, w.Create(orders, Config{DedupeWindow: time.Hour}, epoch))
	}))
	check(t, settle(s))
	expectContents(t, s.Shard, orders, nil, nil)
	if !sys.IsClosed(reader.Closed()) || filesWith(disk, "m20") != nil || findID(s, "m20", epoch) != 0 {
		t.Errorf("the old part remains: its entry is in %v", filesWith(disk, "m20"))
	}
}

func TestMessageIDsOutliveTheirEntriesUntilTheWindowEnds(t *testing.T) {
	disk := vfstest.New(1)
	s := openSolo(t, smallOptions(disk))
	create(t, s, orders, Config{DedupeWindow: time.Minute})
	publish(t, s, orders, 20)
	check(t, commit(s, func(w *Writer) { w.Tail(orders).Trim(21) }))
	check(t, s.Checkpoint())
	disk.PowerCut()

	s = openSolo(t, smallOptions(disk))
	if found := findID(s, "m7", epoch.Add(time.Minute-1)); found != 7 {
		t.Errorf("within the window, the ID is at %d", found)
	}
	if found := findID(s, "m7", epoch.Add(time.Minute)); found != 0 {
		t.Errorf("after the window, the ID is at %d", found)
	}
	s.Tick(epoch.Add(time.Minute))
	check(t, settle(s))
	if ids := &s.byID[orders].ids; ids.offsets != nil || extentOf(ids.log).Len() > 0 {
		t.Errorf("%d IDs remain in memory, and %v on the disk", len(ids.offsets), extentOf(ids.log))
	}
}

func TestIDsFromAClockThatWasAheadExpire(t *testing.T) {
	s := openSolo(t, smallOptions(vfstest.New(1)))
	create(t, s, orders, Config{DedupeWindow: time.Minute})
	publish(t, s, orders, 1)
	corrected := epoch.AddDate(-1, 0, 0)
	if findID(s, "m1", corrected) != 1 || findID(s, "m1", corrected.Add(time.Minute)) != 0 {
		t.Error("the ID did not last for one window from the correction")
	}
}

func TestDamagedIDsAreTakenFromTheEntries(t *testing.T) {
	disk := vfstest.New(1)
	s := openSolo(t, smallOptions(disk))
	create(t, s, orders, Config{DedupeWindow: time.Hour})
	publish(t, s, orders, 20)
	check(t, s.Checkpoint())
	disk.Kill()
	h := hashOf([]byte("m7"))
	corruptText(t, disk, filesWith(disk, string(h[:]))[0], string(h[:]))
	if found := findID(openSolo(t, smallOptions(disk)), "m7", epoch); found != 7 {
		t.Errorf("the ID is at %d", found)
	}
}

func TestLeaderCompacts(t *testing.T) {
	s := openSolo(t, smallOptions(vfstest.New(1)))
	create(t, s, keys, Config{History: 2})
	check(t, commit(s, func(w *Writer) {
		for i, subject := range []string{"a", "b", "a", "a", "b", "c", "a", "c"} {
			w.Tail(keys).Append(message(geo.Offset(i+1), subject, "value"))
		}
		w.Tail(keys).Append(&entry.Entry{Offset: 9, Subject: []byte("c"), Header: []byte(entry.HeaderStart + "Nats-Rollup: Sub\r\n\r\n")})
	}))
	s.Tick(epoch)
	check(t, settle(s))
	expectContents(t, s.Shard, keys, spans(2, 2, 4, 5, 7, 7, 9, 9), nil)
}

func TestStalledCheckpointBoundsTheReplay(t *testing.T) {
	disk := vfstest.New(1)
	o := smallOptions(disk)
	s := openSolo(t, o)
	create(t, s, orders, Config{})
	w := s.Writer()
	for offset := range geo.Offset(200) { // the worker does not run
		w.Lock()
		w.Tail(orders).Append(message(offset+1, "a", "m"))
		w.Unlock()
		check(t, s.Process())
	}
	if applied := s.Applied().Index; !s.Behind() || applied > uint64(maxBacklog*o.CheckpointBytes/entryOverhead) {
		t.Errorf("%d entries were applied without a checkpoint", applied)
	}
	check(t, commit(s, func(*Writer) {}))
	expectContents(t, s.Shard, orders, spans(1, 200), nil)
}

func TestWriterIsFullBeforeTheDisk(t *testing.T) {
	disk := vfstest.New(1)
	o := smallOptions(disk)
	o.MinFree = 32 << 10
	disk.SetCapacity(64 << 10)
	s := openSolo(t, o)
	create(t, s, orders, Config{Raw: true})
	for !s.Writer().Full() {
		publish(t, s, orders, 1)
		check(t, settle(s))
	}
	check(t, commit(s, func(w *Writer) { w.Tail(orders).Trim(MaxOffset) }))
	s.Tick(epoch)
	check(t, settle(s))
	if s.Writer().Full() {
		t.Error("a trim has not made room")
	}
}

func TestSingleBrokerSalvagesDamagedWAL(t *testing.T) {
	disk := vfstest.New(1)
	o := smallOptions(disk)
	o.CheckpointBytes = 1 << 20
	s := openSolo(t, o)
	create(t, s, orders, Config{})
	create(t, s, keys, Config{})
	publish(t, s, orders, 9)
	disk.Kill()
	corruptText(t, disk, filesWith(disk, "m5")[0], "m5")

	for range 2 {
		s = openSolo(t, o)
		expectContents(t, s.Shard, orders, spans(1, 4, 6, 9), spans(5, 5))
		if inspect(s, orders, (*Tail).Open) || inspect(s, keys, (*Tail).Open) {
			t.Fatal("a part accepts producers without a new epoch")
		}
		disk.PowerCut()
	}
	s = openSolo(t, o)
	check(t, commit(s, func(w *Writer) { w.Tail(orders).BeginEpoch(100) }))
	if !inspect(s, orders, (*Tail).Open) || inspect(s, orders, (*Tail).Next) != 100 {
		t.Error("the part has not opened in its new epoch")
	}
}

func TestSalvagedEntriesSurviveAFailedSync(t *testing.T) {
	broken := vfstest.New(1)
	o := smallOptions(broken)
	o.CheckpointBytes = 1 << 20
	s := openSolo(t, o)
	create(t, s, orders, Config{})
	check(t, s.Checkpoint())
	publish(t, s, orders, 9)
	broken.Kill()
	corruptText(t, broken, filesWith(broken, "m5")[0], "m5")

	for n := 1; ; n++ {
		disk := broken.Clone()
		disk.FailSync(n)
		if _, err := OpenSolo(smallOptions(disk)); err == nil {
			return
		}
		disk.Kill()
		openSolo(t, smallOptions(disk))
		disk.PowerCut()
		expectContents(t, openSolo(t, smallOptions(disk)).Shard, orders, spans(1, 4, 6, 9), spans(5, 5))
	}
}

func TestManifestIsNeverMisread(t *testing.T) {
	disk := vfstest.New(1)
	s := openSolo(t, smallOptions(disk))
	create(t, s, orders, Config{Raw: true})
	publish(t, s, orders, 10)
	check(t, s.Checkpoint())
	disk.Kill()
	data, err := vfs.ReadFile(disk, "shard/manifest")
	check(t, err)
	for i := range data {
		damaged := disk.Clone()
		damaged.Corrupt("shard/manifest", int64(i), []byte{data[i] ^ 1})
		expectContents(t, openSolo(t, smallOptions(damaged)).Shard, orders, spans(1, 10), nil)
	}

	for _, name := range manifestNames {
		disk.Corrupt("shard/"+name, 20, []byte{0})
	}
	_, err = openSolo(t, smallOptions(disk)).Read(orders)
	if kept := filesWith(disk, "m10"); !errors.Is(err, part.ErrNoCopy) || kept == nil || !strings.Contains(kept[0], asideInfix) {
		t.Errorf("without a manifest, reading returns %v, and the entries are in %v", err, kept)
	}
}

func TestOutdatedManifestDeletesNothing(t *testing.T) {
	disk := vfstest.New(1)
	s := openSolo(t, smallOptions(disk))
	old, err := vfs.ReadFile(disk, "shard/manifest")
	check(t, err)
	create(t, s, orders, Config{Raw: true})
	publish(t, s, orders, 10)
	check(t, s.Checkpoint())
	disk.Kill()
	check(t, vfs.Replace(disk, "shard/manifest", old))
	openSolo(t, smallOptions(disk))
	if filesWith(disk, "m10") == nil {
		t.Error("the segments were removed")
	}
}

func TestSingleBrokerIsUncleanAfterATornWrite(t *testing.T) {
	disk := vfstest.New(1)
	o := smallOptions(disk)
	o.CheckpointBytes = 1 << 20
	s := openSolo(t, o)
	create(t, s, orders, Config{})
	publish(t, s, orders, 3)
	name := filesWith(disk, "m3")[0]
	mark, err := vfs.ReadFile(disk, "shard/wal/synced")
	check(t, err)
	check(t, commit(s, func(w *Writer) { w.Tail(orders).Append(message(4, "a", strings.Repeat("m", 1<<10))) }))

	// The power fails before the mark is on the disk, and the acknowledged batch loses a sector.
	disk.Kill()
	disk.Corrupt("shard/wal/synced", 0, mark)
	data, err := vfs.ReadFile(disk, name)
	check(t, err)
	disk.Corrupt(name, int64(bytes.LastIndexByte(data, 'm')&^511), make([]byte, 512))

	afterEveryCrashOfAStart(t, disk, o, func(s *Solo) {
		expectContents(t, s.Shard, orders, spans(1, 3), nil)
		if inspect(s, orders, (*Tail).Open) {
			t.Fatal("the part would use offset 4 again")
		}
	})
	s = openSolo(t, o)
	check(t, commit(s, func(w *Writer) { w.Tail(orders).BeginEpoch(100) }))
	disk.PowerCut()
	if !inspect(openSolo(t, o), orders, (*Tail).Open) {
		t.Error("the torn write has ended a second epoch")
	}
}

func TestSingleBrokerIsCleanAfterAKill(t *testing.T) {
	disk := vfstest.New(1)
	s := openSolo(t, smallOptions(disk))
	create(t, s, orders, Config{})
	publish(t, s, orders, 3)
	disk.CrashAfter(2) // after the write, at its sync
	if err := commit(s, func(w *Writer) { w.Tail(orders).Append(message(4, "a", "m4")) }); err == nil {
		t.Fatal("the shard has not crashed")
	}
	disk.Kill()
	afterEveryCrashOfAStart(t, disk, smallOptions(disk), func(s *Solo) {
		if !inspect(s, orders, (*Tail).Open) {
			t.Fatal("the part is unclean")
		}
	})
}

// afterEveryCrashOfAStart kills a start at each of its file operations, and passes the result of the next start to expect.
func afterEveryCrashOfAStart(t *testing.T, disk *vfstest.Disk, o Options, expect func(*Solo)) {
	for n, crashed := 1, true; crashed; n++ {
		clone := disk.Clone()
		o.Logs.FS = clone
		clone.CrashAfter(n)
		_, err := OpenSolo(o)
		crashed = err != nil
		clone.Kill()
		expect(openSolo(t, o))
	}
}

func TestRewritesShareACheckpoint(t *testing.T) {
	s := openSolo(t, smallOptions(vfstest.New(1)))
	create(t, s, orders, Config{Raw: true})
	publish(t, s, orders, 100)
	check(t, commit(s, func(w *Writer) { w.Tail(orders).Delete(everyTenth(1)) }))
	check(t, s.Checkpoint())
	s.addErasePass()
	rewrites := 0
	for ; s.rewrite(); rewrites++ {
		check(t, s.Process())
		if s.running != nil {
			t.Fatalf("a checkpoint has begun after %d rewrites", rewrites+1)
		}
	}
	s.Tick(epoch)
	check(t, s.Process())
	if rewrites < 3 || s.running == nil {
		t.Errorf("no checkpoint releases the files of %d rewrites", rewrites)
	}
}

func everyTenth(first geo.Offset) (offsets geo.Ranges) {
	for offset := first; offset <= 1000; offset += 10 {
		offsets = append(offsets, geo.Range{First: offset, Last: offset})
	}
	return offsets
}

func TestErasureEndsDespiteFurtherDeletions(t *testing.T) {
	disk := vfstest.New(1)
	o := smallOptions(disk)
	o.CheckpointBytes = 1 << 20
	o.Logs.SegmentBytes = 16 << 10
	s := openSolo(t, o)
	create(t, s, keys, Config{Raw: true})
	create(t, s, orders, Config{Raw: true})
	publish(t, s, keys, 300)
	check(t, commit(s, func(w *Writer) {
		w.Tail(orders).Append(message(1, "a", "a secret"))
		w.Tail(orders).Delete(spans(1, 1))
	}))
	check(t, s.Checkpoint())
	s.addErasePass()
	for offset, more := geo.Offset(1), true; more; offset++ {
		if offset == 50 {
			t.Fatal("the worker keeps rewriting")
		}
		check(t, commit(s, func(w *Writer) { w.Tail(keys).Delete(spans(offset, offset)) }))
		more = s.rewrite()
	}
	check(t, s.Checkpoint())
	if names := filesWith(disk, "a secret"); names != nil {
		t.Errorf("the deleted entry is still in %v", names)
	}
}

func TestWriterForgetsRemovedParts(t *testing.T) {
	s := openSolo(t, smallOptions(vfstest.New(1)))
	create(t, s, orders, Config{})
	check(t, commit(s, func(w *Writer) { w.Tail(orders).Remove() }))
	s.maintain(epoch)
	if tails := s.Writer().tails; len(tails) > 0 {
		t.Errorf("the Writer still has %v", tails)
	}
}

func TestBatchOfAnySizeCanBeDecoded(t *testing.T) {
	plain := make([]byte, 1+maxDecoded+1)
	plain[0] = formatPlain
	var scratch []byte
	if records, err := recordsOf(compress(plain, &scratch), &scratch); err != nil || len(records) != maxDecoded+1 {
		t.Errorf("decoded %d bytes: %v", len(records), err)
	}
}

func TestEntryThatNoChunkCanHoldNeverEntersTheWAL(t *testing.T) {
	s := openSolo(t, smallOptions(vfstest.New(1)))
	create(t, s, orders, Config{})
	check(t, commit(s, func(w *Writer) { w.Tail(orders).Skip(1) }))
	body := make([]byte, MaxEntrySize)
	for _, add := range []func(*Tail){
		func(tail *Tail) { tail.Append(&entry.Entry{Offset: 2, Body: body}) },
		func(tail *Tail) { tail.Restore([]entry.Entry{{Offset: 1, Body: body}}) },
	} {
		inspect(s, orders, func(tail *Tail) bool {
			defer func() { _ = recover() }() // the caller has broken a precondition
			add(tail)
			return true
		})
		if queued := s.Writer().Queued(); queued > 0 {
			t.Fatalf("the Writer has accepted %d bytes, at which every replay would panic", queued)
		}
	}
}

// badSector fails each read of a text.
type badSector struct {
	vfs.FS
	text string
}

type fileWithBadSector struct {
	vfs.File
	text string
}

func (b badSector) Open(name string) (vfs.File, error) {
	f, err := b.FS.Open(name)
	return fileWithBadSector{f, b.text}, err
}

func (f fileWithBadSector) ReadAt(b []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(b, offset)
	if bytes.Contains(b[:n], []byte(f.text)) {
		return 0, syscall.EIO
	}
	return n, err
}

func TestRestoreBesideAnUnreadableChunkDoesNotStopTheShard(t *testing.T) {
	disk := vfstest.New(1)
	s := openSolo(t, smallOptions(disk))
	create(t, s, orders, Config{Raw: true})
	publish(t, s, orders, 40)
	check(t, commit(s, func(w *Writer) { w.Tail(orders).Delete(spans(8, 8)) }))
	check(t, s.Checkpoint())
	disk.Kill()
	s = openSolo(t, smallOptions(badSector{disk, "m1\r"}))
	check(t, commit(s, func(w *Writer) { w.Tail(orders).Restore([]entry.Entry{*message(8, "a", "m8")}) }))
	if present, damaged, _ := contents(s.Shard, orders); !present.Contains(8) || !damaged.Contains(1) {
		t.Errorf("the part has entries at %v, and damage at %v", present, damaged)
	}
}

func FuzzApply(f *testing.F) {
	s := openSolo(f, smallOptions(vfstest.New(1)))
	create(f, s, orders, Config{})
	w := s.Writer()
	tail := w.Tail(orders)
	for _, add := range []func(){
		func() { tail.Append(message(5, "a", strings.Repeat("m", minCompressed))) },
		func() { tail.Delete(spans(1, 2, 4, 4)) },
		func() { tail.Restore([]entry.Entry{*message(2, "a", "m")}) },
		func() { tail.BeginEpoch(99) },
		func() { tail.Trim(2) },
		func() { tail.Configure(Config{History: 1}) },
		func() { _ = tail.SetMetadata(map[string]string{"a": "b"}) },
		func() { tail.SaveCursors([]byte("c"), true) },
		func() { _ = w.Create(keys, Config{}, epoch) },
		tail.Remove,
	} {
		add()
		f.Add(s.Propose(100))
	}
	f.Fuzz(func(t *testing.T, batch []byte) {
		s := openSolo(t, smallOptions(vfstest.New(1)))
		create(t, s, orders, Config{DedupeWindow: time.Hour})
		publish(t, s, orders, 3)
		if s.applyBatch(9, batch) == nil {
			check(t, s.Checkpoint())
		}
	})
}

func FuzzManifest(f *testing.F) {
	f.Add((&manifest{NextPart: 2, Parts: []storedPart{{ID: orders, Number: 1}}}).encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if m, err := decodeManifest(data); err == nil {
			again, err := decodeManifest(m.encode())
			if err != nil || fmt.Sprint(again) != fmt.Sprint(m) {
				t.Errorf("%+v became %+v: %v", m, again, err)
			}
		}
	})
}
