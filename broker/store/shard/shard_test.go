package shard

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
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
	s.jobs.addRewrites(s.allParts(), true)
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
	s.Tick(epoch.Add(eraseInterval))
	check(t, settle(s))
	if names := filesWith(disk, "a secret"); names != nil {
		t.Errorf("the deleted entry is still in %v", names)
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

// catchUp brings a copy to the state of a source. between runs before each response.
func catchUp(t *testing.T, to *Shard, from *Solo, between func()) (copied int) {
	t.Helper()
	c, err := to.NewCatchUp(from.Snapshot(), 200)
	check(t, err)
	for request, more := c.Next(); more; request, more = c.Next() {
		between()
		response := from.Serve(request)
		copied += len(response.Data)
		progress, err := c.Handle(&response)
		if err != nil || !progress {
			t.Fatalf("%+v: %v", response, err)
		}
	}
	check(t, c.Install())
	return copied
}

func TestCatchUpCopiesOnlyWhatHasChanged(t *testing.T) {
	source := openSolo(t, smallOptions(vfstest.New(1)))
	disk := vfstest.New(2)
	follower := openSolo(t, smallOptions(disk))
	create(t, source, keys, Config{})
	create(t, source, orders, Config{DedupeWindow: time.Hour})
	publish(t, source, keys, 3)
	publish(t, source, orders, 300)
	check(t, commit(source, func(w *Writer) { w.Tail(orders).Delete(spans(50, 52)) }))
	whole := catchUp(t, follower.Shard, source, func() {})

	publish(t, source, orders, 5)
	check(t, commit(source, func(w *Writer) {
		w.Tail(keys).Remove()
		w.Tail(orders).Trim(10)
		w.Tail(orders).Delete(spans(100, 101))
		w.Tail(orders).Restore([]entry.Entry{*message(51, "a", "m51")})
	}))
	if changes := catchUp(t, follower.Shard, source, func() { publish(t, source, orders, 1) }); changes > whole/10 {
		t.Errorf("the changes took %d bytes, and everything %d", changes, whole)
	}
	disk.PowerCut()
	follower = openSolo(t, smallOptions(disk))
	expectContents(t, follower.Shard, orders, spans(10, 49, 51, 51, 53, 99, 102, 305), nil)
	if len(follower.Parts()) != 1 || findID(follower, "m3", epoch) != 3 || findID(follower, "m305", epoch) != 305 {
		t.Errorf("the follower has the parts %v, or has forgotten an ID", follower.Parts())
	}
}

func TestSourceThatIsBehindOrDamagedRefuses(t *testing.T) {
	disk := vfstest.New(1)
	s := openSolo(t, smallOptions(disk))
	create(t, s, orders, Config{Raw: true})
	publish(t, s, orders, 9)
	check(t, s.Checkpoint())
	request := Request{Part: 1, Offsets: geo.Range{First: 1, Last: 9}, MaxBytes: 1 << 20, Intact: true, MinApplied: s.Applied().Index + 1}
	outcomes := []Outcome{s.Serve(request).Outcome}
	request.MinApplied--
	outcomes = append(outcomes, s.Serve(request).Outcome)
	corruptText(t, disk, filesWith(disk, "m5")[0], "m5")
	outcomes = append(outcomes, s.Serve(request).Outcome)
	if want := []Outcome{Refused, Served, Refused}; !slices.Equal(outcomes, want) {
		t.Errorf("the outcomes are %v, want %v", outcomes, want)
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

func FuzzSnapshot(f *testing.F) {
	source := openSolo(f, smallOptions(vfstest.New(1)))
	create(f, source, orders, Config{DedupeWindow: time.Hour})
	publish(f, source, orders, 3)
	chunks := source.Serve(Request{Part: 1, Offsets: geo.Range{First: 1, Last: 3}, MaxBytes: 1 << 10})
	f.Add(source.Snapshot(), chunks.Data)
	f.Fuzz(func(t *testing.T, snapshot, data []byte) {
		s := openSolo(t, smallOptions(vfstest.New(1)))
		c, err := s.NewCatchUp(snapshot, 1<<10)
		if err != nil {
			return
		}
		for request, more := c.Next(); more && err == nil; request, more = c.Next() {
			_, err = c.Handle(&Response{Request: request, Outcome: Served, Covered: request.Offsets, Data: data})
		}
		if err == nil {
			check(t, c.Install())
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
