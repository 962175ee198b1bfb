package commitlog

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"geomq/broker/log/part"
	"geomq/broker/log/part/parttest"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
)

// logPart adapts a Log to the conformance suite.
type logPart struct{ *Log }

func (p logPart) Append(entries []entry.Entry) error {
	p.Log.Append(entries)
	return p.Flush()
}

func (p logPart) Delete(offsets geo.Ranges) error {
	p.Log.Delete(offsets)
	_, err := p.Rewrite(false)
	return err
}

func (p logPart) Trim(first geo.Offset) error {
	p.Log.Trim(first)
	_, err := p.Sync()
	return err
}

func (p logPart) Open() (part.Store, error) { return p.NewReader(), nil }
func (p logPart) Remove() error             { return p.Close() }

func TestReaderConformsToTheInterface(t *testing.T) {
	// The larger chunks have too many subjects for their summaries to count each.
	for _, chunkBytes := range []int{500, 20_000} {
		t.Run(fmt.Sprint(chunkBytes), func(t *testing.T) {
			parttest.Run(t, func(replica bool) (parttest.Part, error) {
				options := &Options{FS: vfstest.New(1), Cache: NewCache(1 << 20), ChunkBytes: chunkBytes, SegmentBytes: 6000}
				return logPart{Open(options, testDir, Config{Replica: replica}, State{})}, nil
			})
		})
	}
}

func TestReaderAtTheEndNeedsNoChunkFromTheDisk(t *testing.T) {
	o, files := newObserved(t, Config{})
	o.options.SegmentBytes = 1 << 20
	var batch part.Batch
	for range 50 {
		entries := o.newEntries(7)
		o.append(entries)
		must(t, o.reader.ReadBatch(entries[0].Offset, 1<<20, &batch))
		must(t, parttest.CompareEntries(batch.Entries, entries))
		must(t, o.Flush())
	}
	if n := files.reads.Load(); n > 0 {
		t.Errorf("the reader has read %d times", n)
	}
	if r := o.reader.(*reader); r.current != nil || r.walk.index != nil {
		t.Error("the idle reader retains a chunk or an index")
	}

	// A reader that the flush has overtaken gets the same memory from the cache.
	entries := o.newEntries(20)
	o.append(entries)
	must(t, o.reader.ReadBatch(entries[0].Offset, 1, &batch))
	inTail := &batch.Entries[0].Subject[0]
	must(t, o.Flush())
	must(t, o.NewReader().ReadBatch(entries[0].Offset, 1, &batch))
	if &batch.Entries[0].Subject[0] != inTail {
		t.Error("the flushed chunk was decoded again")
	}
}

func TestUncachedBatchReadsTheDiskAndFillsNoCache(t *testing.T) {
	o := newSmall(t, Config{})
	o.append(o.newEntries(200))
	must(t, o.checkpoint())
	batch := part.Batch{Uncached: true}
	must(t, o.reader.ReadBatch(1, 1<<20, &batch))
	if n := len(o.options.Cache.items); n > 0 || len(batch.Entries) != 200 {
		t.Fatalf("read %d entries, and cached %d items", len(batch.Entries), n)
	}

	must(t, o.check())
	must(t, o.reader.ReadBatch(1, 1, &part.Batch{})) // the reader itself now has the first chunk too
	first := o.storedChunks(t)[0]
	o.flip(first.file, first.position+first.size-1)
	must(t, o.reader.ReadBatch(1, 1<<20, &batch))
	if len(batch.Holes) != 1 || batch.Holes[0] != (part.HoleError{Offsets: first.Covers, Corrupt: true}) {
		t.Fatalf("got the holes %v, want corruption at %v", batch.Holes, first.Covers)
	}
	o.damage(first.Covers)
	must(t, o.check()) // the cached chunk does not conceal the damage
}

func TestOnlyUnusedChunksExpire(t *testing.T) {
	o, files := newObserved(t, Config{})
	o.append(o.newEntries(200))
	must(t, o.checkpoint())
	readsDisk := func(offset geo.Offset) bool {
		before := files.reads.Load()
		must(t, o.NewReader().ReadBatch(offset, 1, &part.Batch{}))
		return files.reads.Load() > before
	}
	const used, unused = 1, 100
	if !readsDisk(used) || !readsDisk(unused) {
		t.Fatal("the first reads did not need the disk")
	}
	for range 2 {
		o.options.Cache.Expire()
		if readsDisk(used) {
			t.Fatal("a chunk that is in use has expired")
		}
	}
	if !readsDisk(unused) {
		t.Error("an unused chunk is still cached")
	}
}

func TestHoleOfBillionsOfOffsetsIsReportedAtOnce(t *testing.T) {
	o := newSmall(t, Config{})
	o.append(o.newEntries(100))
	o.skip(9e9)
	o.append(o.newEntries(100))
	o.delete(geo.Ranges{{First: 11, Last: 9e9 + 90}})
	for range 2 { // in memory, and on disk
		err := o.reader.Read(geo.Range{First: 11, Last: 11}, part.Canonical, nil)
		if hole, ok := errors.AsType[*part.HoleError](err); !ok || *hole != (part.HoleError{Offsets: geo.Range{First: 11, Last: 9e9 + 90}}) {
			t.Fatalf("got %v", err)
		}
		must(t, o.checkpoint())
	}
}

// concurrentEntry is the entry that TestReadersMutationsAndRewritesRunConcurrently stores at an offset.
func concurrentEntry(offset geo.Offset) entry.Entry {
	return entry.Entry{Offset: offset, Subject: fmt.Append(nil, "t.", offset%7), Body: fmt.Append(nil, "body ", offset)}
}

// The mutations append, delete every third entry, and trim. A reader must see exactly the entries that these leave.
func TestReadersMutationsAndRewritesRunConcurrently(t *testing.T) {
	o := newSmall(t, Config{History: 1 << 20})
	var deleted atomic.Uint64 // every third offset through this one has been deleted
	var stop atomic.Bool
	var rounds [4]atomic.Int64
	var group sync.WaitGroup
	repeat := func(i int, step func() error) {
		group.Go(func() {
			for !stop.Load() {
				if err := step(); err != nil {
					t.Error(err)
					stop.Store(true)
				}
				rounds[i].Add(1)
				time.Sleep(time.Microsecond) // lets the others run on a single processor
			}
		})
	}
	var durable State
	repeat(0, func() (err error) {
		_, rewriteErr := o.Rewrite(rounds[0].Load()%2 == 0)
		flushErr := o.Flush()
		durable, err = o.Sync()
		return errors.Join(rewriteErr, flushErr, err, o.Release())
	})
	for i := range 2 {
		store := o.NewReader()
		repeat(1+i, func() error { return readConcurrently(store, i == 0, geo.Offset(deleted.Load())) })
	}
	store := o.NewReader()
	repeat(3, func() error {
		extent := store.Extent()
		if extent.Entries > extent.Len() {
			return fmt.Errorf("the extent is %#v", extent)
		}
		_, _, countErr := store.Count(geo.Topics{"t.3"}, 0)
		_, lastErr := o.LastOf("t.4")
		_, _, exportErr := o.Export(everything, 1000)
		return errors.Join(countErr, lastErr, exportErr)
	})

	isBusy := func() bool { return min(rounds[0].Load(), rounds[1].Load(), rounds[2].Load(), rounds[3].Load()) < 200 }
	for isBusy() && !stop.Load() {
		last := o.model.Last + 3
		o.append([]entry.Entry{concurrentEntry(last - 2), concurrentEntry(last - 1), concurrentEntry(last)})
		if last > 150 {
			o.delete(geo.Ranges{{First: last - 150, Last: last - 150}})
			deleted.Store(uint64(last - 150))
		}
		o.trim(max(last, 301) - 300)
		if last%30 == 0 {
			time.Sleep(time.Microsecond)
		}
	}
	stop.Store(true)
	group.Wait()
	must(t, o.check())
	if damaged := o.Damaged(); len(damaged) > 0 {
		t.Errorf("found damage at %v", damaged)
	}

	// The last State was taken during the mutations, and a replay of all of them completes it.
	o.manifest.state, _ = durable.AppendBinary(nil)
	o.disk.PowerCut()
	must(t, o.open())
	for _, mutation := range o.wal {
		must(t, mutation(o.Log))
	}
	must(t, o.check())
}

func readConcurrently(store part.Store, uncached bool, deleted geo.Offset) error {
	batch := part.Batch{Uncached: uncached}
	if err := store.ReadBatch(1, 1<<20, &batch); err != nil {
		return err
	}
	first := store.Extent().First
	for i, e := range batch.Entries {
		if err := parttest.CompareEntries([]entry.Entry{e}, []entry.Entry{concurrentEntry(e.Offset)}); err != nil {
			return err
		}
		if e.Offset%3 == 0 && e.Offset <= deleted {
			return fmt.Errorf("offset %d is visible after its deletion", e.Offset)
		}
		previous := e.Offset - 1
		if previous%3 == 0 {
			previous--
		}
		if previous >= first && e.Offset > 1 && (i == 0 || batch.Entries[i-1].Offset < previous) {
			return fmt.Errorf("offset %d is missing", previous)
		}
	}
	return nil
}

// The scrubber's garbage would keep the heap of an idle broker large.
func TestUncachedScanReusesItsMemory(t *testing.T) {
	const entries, bodyBytes = 10_000, 1000
	l := Open(&Options{FS: vfstest.New(1)}, testDir, Config{}, State{})
	for offset := range geo.Offset(entries) {
		l.Append([]entry.Entry{{Offset: offset + 1, Subject: []byte("a"), Body: make([]byte, bodyBytes)}})
	}
	must(t, l.Flush())

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	reader := l.NewReader()
	batch := part.Batch{Uncached: true}
	for next := geo.Offset(1); next <= entries; next += geo.Offset(len(batch.Entries)) {
		must(t, reader.ReadBatch(next, 256<<10, &batch))
	}
	runtime.ReadMemStats(&after)
	if bytes := after.TotalAlloc - before.TotalAlloc; bytes > entries*bodyBytes/3 {
		t.Errorf("the scan of %d bytes has allocated %d", entries*bodyBytes, bytes)
	}
}
