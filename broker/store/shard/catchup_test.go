package shard

import (
	"fmt"
	"testing"
	"time"

	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
)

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

// newPair returns a source with 100 entries, of which the tenth is deleted, and a follower that has caught up with it.
func newPair(t *testing.T, sourceDisk *vfstest.Disk) (source, follower *Solo) {
	source = openSolo(t, smallOptions(sourceDisk))
	follower = openSolo(t, smallOptions(vfstest.New(2)))
	create(t, source, orders, Config{Raw: true})
	publish(t, source, orders, 100)
	check(t, commit(source, func(w *Writer) { w.Tail(orders).Delete(spans(10, 10)) }))
	catchUp(t, follower.Shard, source, func() {})
	return source, follower
}

// step passes the next request to the source, and its response to c.
func step(t *testing.T, c *CatchUp, source *Solo) (progress bool) {
	t.Helper()
	request, _ := c.Next()
	progress, err := c.Handle(new(source.Serve(request)))
	check(t, err)
	return progress
}

func TestSourceThatIsBehindRefuses(t *testing.T) {
	source, _ := newPair(t, vfstest.New(1))
	request := Request{Part: 1, Offsets: geo.Range{First: 1, Last: 9}, MaxBytes: 1 << 20, MinApplied: source.Applied().Index + 1}
	if outcome := source.Serve(request).Outcome; outcome != Refused {
		t.Errorf("the outcome is %v", outcome)
	}
}

func TestRestoredEntryIsNotTakenFromDamage(t *testing.T) {
	disk := vfstest.New(1)
	source, follower := newPair(t, disk)
	check(t, commit(source, func(w *Writer) { w.Tail(orders).Restore([]entry.Entry{*message(10, "a", "restored")}) }))
	check(t, source.Checkpoint())
	c, err := follower.NewCatchUp(source.Snapshot(), 200)
	check(t, err)
	step(t, c, source) // it compares the holes
	corruptText(t, disk, filesWith(disk, "restored")[0], "restored")
	if step(t, c, source) {
		t.Fatal("the follower has kept its hole")
	}
}

// A source's logs can be ahead of its snapshot, and lose that lead in a crash.
func TestResponseWithoutOffsetsIsNoProgress(t *testing.T) {
	disk := vfstest.New(1)
	source, follower := newPair(t, disk)
	check(t, commit(source, func(*Writer) {}))
	source.byID[orders].log.Append([]entry.Entry{*message(101, "a", "m101")})
	c, err := follower.NewCatchUp(source.Snapshot(), 200)
	check(t, err)
	disk.PowerCut()
	if step(t, c, openSolo(t, smallOptions(disk))) {
		t.Error("the follower would repeat its request at once")
	}
}

func TestResponseBeyondTheHighestOffsetIsIgnored(t *testing.T) {
	source, follower := newPair(t, vfstest.New(1))
	publish(t, source, orders, 1)
	c, err := follower.NewCatchUp(source.Snapshot(), 200)
	check(t, err)
	request, _ := c.Next()
	if progress, _ := c.Handle(&Response{Request: request, Outcome: Served, First: MaxOffset + 9}); progress {
		t.Error("no start could read the next manifest")
	}
}

func TestRepairBringsBackTheIDsOfDeletedEntries(t *testing.T) {
	disk := vfstest.New(1)
	source := openSolo(t, smallOptions(vfstest.New(2)))
	create(t, source, orders, Config{DedupeWindow: time.Hour})
	publish(t, source, orders, 20)
	check(t, commit(source, func(w *Writer) { w.Tail(orders).Delete(spans(7, 7)) }))
	catchUp(t, openSolo(t, smallOptions(disk)).Shard, source, func() {})
	disk.Kill()
	h := hashOf([]byte("m7"))
	corruptText(t, disk, filesWith(disk, string(h[:]))[0], string(h[:]))

	s := openSolo(t, smallOptions(disk))
	for _, request := range s.Repairs(1 << 20) {
		_, err := s.Repair(new(source.Serve(request)))
		check(t, err)
	}
	if findID(s, "m7", epoch) != 7 || findID(s, "m20", epoch) != 20 {
		t.Error("an ID is missing")
	}
}

func TestHolesAreComparedInBoundedSteps(t *testing.T) {
	source, follower := newPair(t, vfstest.New(1))
	for first := range geo.Offset(5) {
		check(t, commit(source, func(w *Writer) { w.Tail(orders).Delete(everyTenth(2*first + 1)) }))
	}
	const maxBytes = 64
	c, err := follower.NewCatchUp(source.Snapshot(), maxBytes)
	check(t, err)
	for request, more := c.Next(); more; request, more = c.Next() {
		if size := len(source.Serve(request).Data); size > maxBytes || !step(t, c, source) {
			t.Fatalf("the response to %+v has %d bytes, or is no progress", request, size)
		}
	}
	want, _, _ := contents(source.Shard, orders)
	expectContents(t, follower.Shard, orders, want, nil)
}

func TestCatchUpAfterManyEdits(t *testing.T) {
	source, follower := newPair(t, vfstest.New(1))
	for offset := geo.Offset(2); offset <= 100; offset += 2 {
		check(t, commit(source, func(w *Writer) { w.Tail(orders).Delete(spans(offset, offset)) }))
	}
	catchUp(t, follower.Shard, source, func() {})
	want, _, _ := contents(source.Shard, orders)
	expectContents(t, follower.Shard, orders, want, nil)
	if info, _ := source.Part(orders); len(fmt.Sprint(info)) > 500 {
		t.Errorf("the part's state has grown to %v", info)
	}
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
		for request, more := c.Next(); more; request, more = c.Next() {
			progress, err := c.Handle(&Response{Request: request, Outcome: Served, Covered: request.Offsets, Data: data})
			if err != nil || !progress {
				return
			}
		}
		check(t, c.Install())
	})
}
