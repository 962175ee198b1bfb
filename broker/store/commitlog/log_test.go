package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/cryptotest"

	"geomq/broker/log/part"
	"geomq/broker/log/part/parttest"
	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
)

func (o *owner) diskBytes() (total int64) {
	for _, name := range o.disk.Files() {
		total += fileSize(o.disk, name)
	}
	return total
}

func (o *owner) diskContains(text string) bool {
	return slices.ContainsFunc(o.disk.Files(), func(name string) bool {
		data, _ := vfs.ReadFile(o.disk, name)
		return bytes.Contains(data, []byte(text))
	})
}

// maintain does the background work of one checkpoint interval, and returns the number of rewrites.
func (o *owner) maintain(t testing.TB) int {
	t.Helper()
	must(t, o.Flush())
	rewrites, err := o.rewriteAll(false)
	must(t, errors.Join(err, o.checkpoint()))
	return rewrites
}

func heapBytes() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestIdleLogDoesNoIO(t *testing.T) {
	o, files := newObserved(t, Config{})
	must(t, o.checkpoint())
	if n := o.disk.Ops(); n > 0 {
		t.Errorf("an empty log has made %d file operations", n)
	}
	o.append(o.newEntries(100))
	o.maintain(t)
	must(t, o.open())
	ops := o.disk.Ops()
	files.opens.Store(0)
	o.maintain(t)
	o.reader.Extent()
	if o.NeedsFlush() || o.disk.Ops() != ops || files.opens.Load() > 0 {
		t.Errorf("%d file operations, and %d opened files", o.disk.Ops()-ops, files.opens.Load())
	}
}

func TestHidingWritesNothing(t *testing.T) {
	o := newSmall(t, Config{})
	o.append(o.newEntries(300))
	must(t, o.checkpoint())
	before := o.diskBytes()
	o.disk.SetCapacity(0)
	o.delete(geo.Ranges{{First: 280, Last: 290}})
	o.trim(200)
	must(t, o.finish())
	if after := o.diskBytes(); after > before*2/3 {
		t.Errorf("a trim of two thirds has left %d of %d bytes", after, before)
	}
}

func TestFailedWriteFailsAllLaterOnes(t *testing.T) {
	for name, fail := range map[string]func(*vfstest.Disk, int){
		"write": (*vfstest.Disk).FailWrite, "sync": (*vfstest.Disk).FailSync, "close": (*vfstest.Disk).FailClose,
	} {
		t.Run(name, func(t *testing.T) {
			o := newSmall(t, Config{})
			o.append(o.newEntries(3))
			data, _, err := o.Export(everything, 1)
			must(t, err)
			fail(o.disk, 1)
			first := o.sync()
			ops := o.disk.Ops()
			_, rewriteErr := o.Rewrite(true)
			for i, err := range []error{first, o.Flush(), o.sync(), o.Import(data), o.Repair(data), rewriteErr} {
				if !errors.Is(err, syscall.EIO) {
					t.Errorf("call %d: got %v", i, err)
				}
			}
			if o.disk.Ops() != ops {
				t.Error("the log has changed files after the failure")
			}
		})
	}
}

func TestReadersFailedCloseFailsTheNextSync(t *testing.T) {
	o := newSmall(t, Config{})
	o.append(o.newEntries(20))
	must(t, o.Flush())
	o.disk.FailClose(1)
	must(t, o.scrub())
	if err := o.sync(); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v", err)
	}
}

func TestFailedRewriteLeavesTheLogUsable(t *testing.T) {
	for name, fail := range map[string]func(*owner){
		"full disk": func(o *owner) { o.disk.SetCapacity(o.diskBytes() + 300) },
		"sync":      func(o *owner) { o.disk.FailSync(1) },
	} {
		t.Run(name, func(t *testing.T) {
			o := newSmall(t, Config{})
			o.append(o.newEntries(200))
			must(t, o.checkpoint())
			o.delete(geo.Ranges{{First: 2, Last: 2}})
			before := o.disk.Files()
			fail(o)
			if done, err := o.Rewrite(true); done || err == nil {
				t.Fatalf("got %t, %v", done, err)
			}
			if after := o.disk.Files(); !slices.Equal(after, before) {
				t.Errorf("the files are %v, want %v", after, before)
			}
			o.append(o.newEntries(1))
			must(t, errors.Join(o.check(), o.checkpoint()))
			o.disk.SetCapacity(math.MaxInt64)
			must(t, errors.Join(erase(o), o.finish()))
		})
	}
}

func TestEraseRemovesTheBytesOfHiddenEntries(t *testing.T) {
	for _, offset := range []geo.Offset{1, 50, 199, 203} { // trimmed, in a closed segment, in the newest one, and in memory
		o := newSmall(t, Config{Raw: true})
		entries := o.newEntries(203)
		entries[offset-1].Subject = []byte("secret")
		entries[offset-1].Body = []byte("secret")
		o.append(entries[:200])
		must(t, o.checkpoint())
		o.append(entries[200:])
		if offset <= 200 && !o.diskContains("secret") {
			t.Fatal("the test cannot find the entry")
		}
		deleted := geo.Ranges{{First: offset, Last: offset}}
		if offset == 1 {
			o.trim(2)
		}
		o.delete(deleted)
		must(t, errors.Join(erase(o), o.finish()))
		if o.diskContains("secret") {
			t.Errorf("offset %d is still on the disk", offset)
		}
		o.delete(deleted) // as in a replay
		if hidden := o.hidden.ranges(); len(hidden) > 0 {
			t.Errorf("repeating the deletion has added %v to the State", hidden)
		}
	}
}

func TestRetentionRewritesOnlyASmallLog(t *testing.T) {
	run := func(keep geo.Offset) (rewrites int, maxBytes int64) {
		o := newSmall(t, Config{})
		o.options.SegmentBytes = 40_000
		for range 100 {
			o.append(o.newEntries(50))
			o.trim(max(o.model.Last, keep) - keep + 1)
			rewrites += o.maintain(t)
			maxBytes = max(maxBytes, o.diskBytes())
		}
		must(t, o.check())
		return rewrites, maxBytes
	}
	if rewrites, maxBytes := run(50); rewrites == 0 || maxBytes > 10_000 {
		t.Errorf("a log of 50 entries had %d bytes, with %d rewrites", maxBytes, rewrites)
	}
	if rewrites, _ := run(2500); rewrites > 0 {
		t.Errorf("a log of several segments had %d rewrites", rewrites)
	}
}

func TestSlowLogEndsUpCompressed(t *testing.T) {
	const count = 1500
	entries := events(t, count, byChannel)
	write := func(batch int) (*owner, *observedFS) {
		o, files := newObserved(t, Config{})
		o.options = &Options{FS: files}
		must(t, o.open())
		for some := range slices.Chunk(entries, batch) {
			o.append(some)
			o.maintain(t)
		}
		must(t, o.check())
		return o, files
	}
	fast, _ := write(count)
	slow, files := write(1)
	chunks := len(slow.storedChunks(t))
	t.Logf("%d bytes in %d chunks instead of %d bytes, and %d bytes written per entry", slow.diskBytes(), chunks, fast.diskBytes(),
		files.written.Load()/count)
	if slow.diskBytes() > fast.diskBytes()*5/4 || chunks > 50 || files.written.Load() > count*2*bytesPerFragment {
		t.Fail()
	}
}

func TestCompactedLogStaysProportionalToItsKeys(t *testing.T) {
	o := newSmall(t, Config{History: 1})
	o.options.SegmentBytes = 8000
	o.variety = 40
	for range 200 {
		o.append(o.newEntries(50))
		superseded, err := o.Superseded(math.MaxInt)
		must(t, err)
		o.delete(superseded)
		o.maintain(t)
	}
	must(t, o.check())
	keys := len(o.model.Entries)
	if hidden := o.hidden.ranges().Len(); hidden > uint64(3*keys) || len(o.segments) > 8 || o.diskBytes() > int64(300*keys) {
		t.Errorf("%d keys need %d hidden offsets, and %d bytes in %d segments", keys, hidden, o.diskBytes(), len(o.segments))
	}
}

func TestSummariesLetSearchesSkipChunks(t *testing.T) {
	for name, subject := range map[string]func(int) string{
		"few subjects":    func(i int) string { return fmt.Sprint("orders.", i%20, ".eu") },
		"unique subjects": func(i int) string { return fmt.Sprint("orders.", i, ".eu") },
	} {
		t.Run(name, func(t *testing.T) {
			o, files := newObserved(t, Config{})
			o.options = &Options{FS: files, SegmentBytes: 50_000}
			must(t, o.open())
			const blocks, rare = 100, 30_000
			for i := range blocks * geo.BlockSize {
				e := entry.Entry{Offset: geo.Offset(i + 1), Subject: []byte(subject(i))}
				if e.Offset == rare {
					e.Subject = []byte("orders.rare.eu")
				}
				o.Append([]entry.Entry{e})
			}
			must(t, o.checkpoint())
			o.options.Cache = NewCache(1 << 30)
			o.reader.Span(geo.Topics{"orders.absent.eu"}) // scans the newest segment
			files.reads.Store(0)

			for _, topic := range []geo.Topic{"orders.rare.eu", "orders.rare.>", "*.rare.*"} {
				topics := geo.Topics{topic}
				n, _, countErr := o.reader.Count(topics, 0)
				last, lastErr := o.reader.Last(topics)
				each, eachErr := o.reader.LastOfEach(topics, math.MaxInt64)
				must(t, errors.Join(countErr, lastErr, eachErr))
				if n != 1 || last != rare || firstOf(t, o.reader, topic) != rare || len(each) != 1 || len(o.reader.CountBySubject(topic)) != 1 {
					t.Errorf("%s: count %d, last %d, last of each %v", topic, n, last, each)
				}
			}
			if n, _, err := o.reader.Count(geo.Topics{"orders.>"}, 500); n != blocks*geo.BlockSize-500 || err != nil {
				t.Errorf("counted %d: %v", n, err)
			}
			if n := files.reads.Load(); n > 8 {
				t.Errorf("read %d of %d chunks", n, blocks)
			}
		})
	}
}

func TestMemoryDoesNotGrowWithLengthOrSubjects(t *testing.T) {
	files := vfs.OS(t.TempDir())
	const cacheBytes = 200 << 10
	l := Open(&Options{FS: files, Cache: NewCache(cacheBytes), SegmentBytes: 256 << 10}, testDir, Config{}, State{})
	reader := l.NewReader()
	grow := func(count int) int64 {
		for range count {
			offset := l.Last() + 1
			l.Append([]entry.Entry{{Offset: offset, Subject: fmt.Append(nil, "orders.", offset)}})
		}
		_, err := l.Sync()
		must(t, err)
		_, _, err = reader.Count(geo.Topics{"*.7"}, 0)
		must(t, err)
		return heapBytes()
	}
	before := grow(30_000)
	if growth := grow(300_000) - before; growth > cacheBytes+50<<10 {
		t.Errorf("300,000 more subjects need %d more bytes", growth)
	}
	if got := reader.Extent().Subjects; got < 330_000/2 {
		t.Errorf("estimated %d subjects", got)
	}
}

func TestIdleLogIsSmall(t *testing.T) {
	o := newSmall(t, Config{})
	o.options.SegmentBytes = 1 << 20
	o.append(o.newEntries(100))
	must(t, o.checkpoint())
	logs := make([]*Log, 3000)
	before := heapBytes()
	for i := range logs {
		var state State
		must(t, state.UnmarshalBinary(o.manifest.state))
		logs[i] = Open(o.options, testDir, Config{}, state)
	}
	perLog := (heapBytes() - before) / int64(len(logs))
	t.Logf("%d bytes in memory, and %d in the manifest", perLog, len(o.manifest.state))
	if perLog > 1024 || len(o.manifest.state) > 256 {
		t.Fail()
	}
	runtime.KeepAlive(logs)
}

func TestLargestEntryIsStored(t *testing.T) {
	o := newSmall(t, Config{})
	o.options = &Options{FS: o.disk}
	must(t, o.open())
	entries := o.newEntries(3)
	entries[1].Body = bytes.Repeat([]byte("0123456789abcdef"), 4<<20)
	o.append(entries)
	must(t, o.checkpoint())
	data, _, err := o.Export(everything, math.MaxInt)
	must(t, err)
	got, err := Entries(data)
	must(t, errors.Join(err, parttest.CompareEntries(got, entries)))
	if n := len(o.storedChunks(t)); n != 3 {
		t.Errorf("the entry shares a chunk: there are %d", n)
	}
}

func TestImportStoresChunksWithoutRecompression(t *testing.T) {
	leader := newSmall(t, Config{})
	leader.append(leader.newEntries(1500))
	must(t, leader.checkpoint())
	follower := newSmall(t, Config{Raw: true})
	leader.Configure(Config{Raw: true}) // a chunk that either encodes again grows
	must(t, follower.catchUp(leader, 1, math.MaxInt))
	if n := len(follower.writer.unsynced); n > maxUnsynced {
		t.Errorf("%d files are open", n)
	}
	must(t, follower.finish())
	sameChunk := func(a, b storedChunk) bool { return a.Covers == b.Covers && a.size == b.size }
	if !slices.EqualFunc(follower.storedChunks(t), leader.storedChunks(t), sameChunk) {
		t.Error("the chunks differ")
	}
}

func TestImportRefusesAGapAndInvalidBytes(t *testing.T) {
	leader := newSmall(t, Config{})
	leader.append(leader.newEntries(30))
	follower := newSmall(t, Config{})
	data, _, err := leader.Export(geo.Range{First: 2, Last: 30}, math.MaxInt)
	must(t, err)
	if err := follower.Import(data); !errors.Is(err, ErrGap) {
		t.Errorf("got %v", err)
	}
	follower.skip(1)
	for i := range data {
		data[i] ^= 0x10
		if err := follower.Import(data); !errors.Is(err, chunk.ErrCorrupt) {
			t.Fatalf("byte %d: got %v", i, err)
		}
		data[i] ^= 0x10
	}
	must(t, follower.check())
	must(t, follower.catchUp(leader, 2, math.MaxInt))
	must(t, follower.finish())
}

func TestCleanRemovesWhatWasWrittenAfterTheState(t *testing.T) {
	o := newSmall(t, Config{})
	o.append(o.newEntries(3))
	must(t, o.checkpoint())
	files, size := o.disk.Files(), o.diskBytes()
	o.append(o.newEntries(100))
	must(t, o.sync())
	must(t, o.open())
	if got := o.disk.Files(); !slices.Equal(got, files) || o.diskBytes() != size {
		t.Errorf("%v have %d bytes, want %v with %d", got, o.diskBytes(), files, size)
	}
}

func TestCleanKeepsOtherFiles(t *testing.T) {
	o := newSmall(t, Config{})
	must(t, o.disk.Mkdir(testDir))
	others := []string{testDir + "/0123456789abcdef.tmp", testDir + "/notes.log"}
	for _, name := range others {
		must(t, vfs.Replace(o.disk, name, []byte("text")))
	}
	o.append(o.newEntries(100))
	must(t, o.Flush())
	must(t, o.open())
	if got := o.disk.Files(); !slices.Equal(got, others) {
		t.Errorf("the files are %v", got)
	}
}

func TestSeedDeterminesTheFiles(t *testing.T) {
	seed := testSeed(t)
	run := func() string {
		cryptotest.SetGlobalRandom(t, seed)
		disk := vfstest.New(seed)
		ops, err := runHistory(disk, seed, nil)
		must(t, err)
		var all strings.Builder
		for _, name := range disk.Files() {
			data, _ := vfs.ReadFile(disk, name)
			fmt.Fprintln(&all, name, data)
		}
		return fmt.Sprint(ops, all.String())
	}
	if first, second := run(), run(); first != second {
		t.Error("two runs differ")
	}
}

type fakeCPU struct{ short bool }

func (c *fakeCPU) IsShort() bool { return c.short }
func (c *fakeCPU) IsSpare() bool { return !c.short }

func TestChunksAreRecompressedOnceTheCPUIsSpare(t *testing.T) {
	sizes := map[bool][2]int64{}
	for _, short := range []bool{false, true} {
		disk := vfstest.New(1)
		cpu := &fakeCPU{short}
		o := newOwner(disk, &Options{FS: disk, CPU: cpu, ChunkBytes: 20_000, SegmentBytes: 1 << 20}, Config{}, 1)
		for offset := range geo.Offset(2 * geo.BlockSize) {
			body := fmt.Appendf(nil, `{"order": %d, "state": "created", "currency": "EUR", "amount": %d}`, o.random.Uint32(), o.random.IntN(1000))
			o.append([]entry.Entry{{Offset: offset + 1, Subject: []byte("a"), Body: body}})
		}
		must(t, o.checkpoint())
		if rewrites := o.maintain(t); rewrites > 0 {
			t.Errorf("short of CPU: %t, but %d rewrites", short, rewrites)
		}
		must(t, o.restart())
		must(t, o.check())
		atFirst := o.diskBytes()
		cpu.short = false
		o.maintain(t)
		must(t, o.check())
		sizes[short] = [2]int64{atFirst, o.diskBytes()}
	}
	if usual := sizes[false][0]; sizes[true][0] < usual*5/4 || sizes[true][1] != usual {
		t.Errorf("the log takes %d bytes, but after a shortage %d and then %d", usual, sizes[true][0], sizes[true][1])
	}
}

// A link's chunks are in memory without their bodies until they are flushed.
func TestAppendedChunksAreReadableBeforeAndAfterTheFlush(t *testing.T) {
	source := newSmall(t, Config{})
	source.append(source.newEntries(200))
	must(t, source.checkpoint())
	export, _, err := source.Export(source.retained(), 1<<20)
	must(t, err)

	o, files := newObserved(t, Config{})
	o.model = source.model
	_, err = o.AppendChunks(export)
	must(t, err)
	if o.diskBytes() > 0 || files.reads.Load() > 0 {
		t.Error("AppendChunks has used the disk, for which the shard's loop would wait")
	}
	must(t, o.check())
	must(t, o.Flush())
	must(t, o.check())
}

func TestSequentialReadReturnsStoredChunks(t *testing.T) {
	disk := vfstest.New(1)
	l := Open(&Options{FS: disk, Cache: NewCache(1 << 20), ChunkBytes: 1000}, testDir, Config{}, State{})
	for offset := range geo.Offset(45) { // ten fill a chunk
		l.Append([]entry.Entry{{Offset: offset + 1, Subject: []byte("a"), Body: make([]byte, 69)}})
	}
	must(t, l.Flush())
	l.Trim(3)
	l.Delete(geo.Ranges{{First: 25, Last: 25}})

	read := func(batch part.Batch) (chunks geo.Ranges, last geo.Offset) {
		for reader := l.NewReader(); !batch.End; {
			must(t, reader.ReadBatch(last+1, 1, &batch))
			for _, packed := range batch.Chunks {
				c, err := new(chunk.Decoder).Unpack(packed, chunk.Entries)
				must(t, err)
				must(t, parttest.CompareEntries(batch.Entries, c.AppendEntries(nil)))
				chunks = append(chunks, packed.Offsets)
			}
			if n := len(batch.Entries); n > 0 {
				last = batch.Entries[n-1].Offset
			}
		}
		return chunks, last
	}
	whole := geo.Ranges{{First: 11, Last: 20}, {First: 31, Last: 40}}
	if chunks, last := read(part.Batch{Sequential: true}); !slices.Equal(chunks, whole) || last != 45 {
		t.Errorf("read the chunks %s, and entries up to %d", chunks, last)
	}
	if _, last := read(part.Batch{Sequential: true, StoredOnly: true}); last != 40 {
		t.Errorf("the stored entries end at %d", last)
	}
	for key := range l.options.Cache.items {
		if key.detail == chunk.Entries { // counting hidden entries caches subjects
			t.Errorf("the chunk at byte %d is cached", key.position)
		}
	}
}

// The next Sync would otherwise append the tail to that segment, and keep it.
func TestErasureRemovesNewestSegmentIfItIsWhollyTrimmed(t *testing.T) {
	o := newSmall(t, Config{Raw: true})
	entries := o.newEntries(4)
	entries[1].Body = []byte("secret")
	o.append(entries[:2])
	must(t, o.checkpoint())
	o.append(entries[2:])
	o.trim(3)
	_, err := o.rewriteAll(true)
	must(t, errors.Join(err, o.checkpoint(), o.check()))
	if o.diskContains("secret") {
		t.Error("the trimmed entry is still on the disk")
	}
}
