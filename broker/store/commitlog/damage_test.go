package commitlog

import (
	"context"
	"errors"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"geomq/broker/log/part"
	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
)

// observedFS counts the reads of segments, and can make them fail.
type observedFS struct {
	vfs.FS
	opens, reads, written atomic.Int64
	openError             error
	// A read that includes the byte badPosition of badFile fails with EIO.
	badFile     string
	badPosition int64
	// beforeOpen and beforeSync are called once, before the next such operation.
	beforeOpen, beforeSync func()
}

func callOnce(hook *func()) {
	if f := *hook; f != nil {
		*hook = nil
		f()
	}
}

func (f observedFile) Sync() error {
	callOnce(&f.fs.beforeSync)
	return f.File.Sync()
}

type observedFile struct {
	vfs.File
	fs   *observedFS
	name string
}

func newObserved(t testing.TB, cfg Config) (*owner, *observedFS) {
	t.Helper()
	o := newSmall(t, cfg)
	files := &observedFS{FS: o.disk}
	o.options.FS = files
	return o, files
}

func (o *observedFS) Open(name string) (vfs.File, error) {
	if o.openError != nil {
		return nil, o.openError
	}
	callOnce(&o.beforeOpen)
	o.opens.Add(1)
	file, err := o.FS.Open(name)
	return observedFile{file, o, name}, err
}

func (o *observedFS) Create(name string) (vfs.File, error) {
	file, err := o.FS.Create(name)
	return observedFile{file, o, name}, err
}

func (f observedFile) ReadAt(b []byte, position int64) (int, error) {
	if strings.HasSuffix(f.name, logSuffix) {
		f.fs.reads.Add(1)
	}
	if f.name == f.fs.badFile && position <= f.fs.badPosition && f.fs.badPosition < position+int64(len(b)) {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(b, position)
}

func (f observedFile) WriteAt(b []byte, position int64) (int, error) {
	f.fs.written.Add(int64(len(b)))
	return f.File.WriteAt(b, position)
}

type storedChunk struct {
	*chunkRef
	file string
}

// storedChunks lists the chunks of an intact log.
func (o *owner) storedChunks(t testing.TB) (chunks []storedChunk) {
	t.Helper()
	for _, s := range o.segments {
		x, err := o.loadIndex(&view{segment: s, layout: s.layout}, nil, false)
		must(t, err)
		for _, ref := range x.refs {
			chunks = append(chunks, storedChunk{ref, o.fileName(s.id, logSuffix)})
		}
	}
	return chunks
}

// flip changes one random bit of a byte.
func (o *owner) flip(file string, position int64) {
	data, _ := vfs.ReadFile(o.disk, file)
	o.disk.Corrupt(file, position, []byte{data[position] ^ 1<<o.random.IntN(8)})
}

// damage makes some offsets of the model damage.
func (o *owner) damage(r geo.Range) {
	o.model.Delete(geo.Ranges{r})
	o.model.Damaged = o.model.Damaged.Add(r)
}

func (o *owner) scrub() error {
	return o.NewReader().ReadBatch(1, math.MaxInt, &part.Batch{Uncached: true})
}

func (o *owner) removeDerivedFiles(t testing.TB) {
	t.Helper()
	for _, name := range o.disk.Files() {
		if !strings.HasSuffix(name, logSuffix) {
			must(t, o.disk.Remove(name))
		}
	}
}

// clone returns an owner of a copy of the disk, which has been opened from the manifest.
func (o *owner) clone(t testing.TB) *owner {
	t.Helper()
	disk := o.disk.Clone()
	clone := newOwner(disk, smallOptions(disk), o.cfg, o.random.Uint64())
	clone.model = o.manifest.model
	clone.manifest = checkpoint{state: o.manifest.state, model: o.manifest.model}
	must(t, clone.open())
	return clone
}

// peer returns a log with the same entries in other chunks.
func (o *owner) peer(t testing.TB) *owner {
	t.Helper()
	disk := vfstest.New(1)
	peer := newOwner(disk, &Options{FS: disk, ChunkBytes: 270}, Config{}, 1)
	peer.append(o.model.Entries)
	peer.skip(o.model.Last)
	must(t, peer.checkpoint())
	return peer
}

func TestDamageAtAnyByteCostsOneChunkUntilItIsRepaired(t *testing.T) {
	intact := newSmall(t, Config{})
	intact.options.SegmentBytes = 500
	intact.append(intact.newEntries(12))
	intact.skip(20)
	intact.append(intact.newEntries(8))
	must(t, intact.checkpoint())
	peer := intact.peer(t)
	if len(intact.segments) < 2 {
		t.Fatal("the log has no closed segment")
	}
	for _, c := range intact.storedChunks(t) {
		for position := c.position; position < c.position+c.size; position++ {
			o := intact.clone(t)
			o.flip(c.file, position)
			if o.random.IntN(2) == 0 {
				o.removeDerivedFiles(t)
			}
			o.damage(c.Covers)
			must(t, o.scrub())
			if err := o.model.CheckReads(o.reader, o.random); err != nil {
				t.Fatalf("byte %d of the chunk at %v: %v", position-c.position, c.Covers, err)
			}
			if o.random.IntN(16) == 0 {
				testDamagePersistsUntilRepair(t, o, peer)
			}
		}
	}
}

func testDamagePersistsUntilRepair(t *testing.T, o, peer *owner) {
	t.Helper()
	must(t, o.finish())
	deleted := geo.Ranges{{First: 2, Last: 2}, {First: 9, Last: 9}, {First: 27, Last: 27}}
	o.delete(deleted)
	must(t, erase(o))
	must(t, o.finish())

	follower := newOwner(o.disk.Clone(), smallOptions(vfstest.New(1)), Config{}, 1)
	must(t, follower.catchUp(o, 1, math.MaxInt))
	must(t, follower.check())

	must(t, o.repair(peer, everything))
	must(t, o.finish())
	want := peer.model
	want.Delete(deleted)
	must(t, o.checkAgainst(&want))
}

func TestScanResumesAfterLongDamage(t *testing.T) {
	o := newSmall(t, Config{Raw: true})
	o.options.SegmentBytes = 1 << 20
	o.append(o.newEntries(1000))
	must(t, o.checkpoint())
	chunks := o.storedChunks(t)
	from := 1 + o.random.IntN(10)
	to := len(chunks) - 2 - o.random.IntN(10)
	o.disk.Corrupt(chunks[from].file, chunks[from].position, make([]byte, chunks[to].position+1-chunks[from].position))
	must(t, o.open())
	must(t, o.reader.Read(geo.Range{First: 1, Last: 1}, part.Canonical, func(*entry.Entry) bool { return true }))
	o.damage(geo.Range{First: chunks[from].Covers.First, Last: chunks[to].Covers.Last})
	must(t, o.check())
}

func TestScanFindsAChunkWhoseMagicSpansTwoPages(t *testing.T) {
	covered := map[int64]bool{}
	for size := pageBytes - 100; size < pageBytes; size++ {
		disk := vfstest.New(1)
		o := newOwner(disk, &Options{FS: disk, ChunkBytes: 400}, Config{Raw: true}, 1)
		o.append([]entry.Entry{{Offset: 1, Body: make([]byte, size)}})
		o.append(o.newEntries(1))
		must(t, o.checkpoint())
		chunks := o.storedChunks(t)
		covered[pageBytes-chunks[1].position] = true
		o.flip(chunks[0].file, 0)
		o.damage(chunks[0].Covers)
		must(t, o.scrub())
		must(t, o.model.CheckReads(o.reader, o.random))
	}
	if !covered[1] || !covered[int64(len(chunk.Magic))-1] {
		t.Error("no chunk began just before the end of a page")
	}
}

func TestBodyCannotPassAsAChunk(t *testing.T) {
	forged := chunk.NewBuilder(0, 1000)
	forged.Add(&entry.Entry{Offset: 1, Subject: []byte("forged")})
	forged.Cut()
	encoded := chunk.Encode(nil, forged.Pop(), chunk.Raw)

	// A producer can know the position of its body, and may have seen the ID of another segment.
	write := func(body []byte) (*owner, storedChunk) {
		o := newSmall(t, Config{Raw: true})
		o.append([]entry.Entry{{Offset: 1, Subject: []byte("t"), Body: body}})
		must(t, o.checkpoint())
		return o, o.storedChunks(t)[0]
	}
	trial, stored := write(encoded)
	data, err := vfs.ReadFile(trial.disk, stored.file)
	must(t, err)
	position := int64(strings.LastIndex(string(data), chunk.Magic))
	for _, id := range []uint64{exportID, trial.segments[0].id} {
		chunk.Seal(encoded, chunk.Location{Segment: id, Position: position})
		o, stored := write(slices.Clone(encoded))
		o.flip(stored.file, 0)
		o.damage(stored.Covers)
		must(t, o.scrub())
		must(t, o.check())
	}

	// With the right ID, the same bytes would have been accepted.
	chunk.Seal(encoded, chunk.Location{Segment: trial.segments[0].id, Position: position})
	trial.disk.Corrupt(stored.file, position, encoded)
	if last, err := trial.LastOf("forged"); last != 1 || err != nil {
		t.Errorf("the imitation is not valid even with the segment's ID: %d, %v", last, err)
	}
}

func TestMissingOrShortFileIsDamage(t *testing.T) {
	intact := newSmall(t, Config{})
	intact.append(intact.newEntries(150))
	must(t, intact.checkpoint())
	peer := intact.peer(t)
	chunks := intact.storedChunks(t)
	oldest, newest := intact.segments[0].Covers, intact.segments[len(intact.segments)-1].Covers
	truncate := func(c storedChunk) func(*vfstest.Disk) error {
		return func(disk *vfstest.Disk) error {
			file, err := disk.Open(c.file)
			must(t, err)
			return errors.Join(file.Truncate(c.position+c.size-1), file.Sync(), file.Close())
		}
	}
	last := chunks[len(chunks)-1]
	for _, test := range []struct {
		name       string
		harm       func(*vfstest.Disk) error
		lost       geo.Range
		needsScrub bool
	}{
		{"directory", func(disk *vfstest.Disk) error { return vfs.RemoveAll(disk, testDir) }, intact.model.Extent(), false},
		{"oldest file", func(disk *vfstest.Disk) error { return disk.Remove(chunks[0].file) }, oldest, false},
		{"newest file", func(disk *vfstest.Disk) error { return disk.Remove(last.file) }, newest, false},
		{"end of the oldest file", truncate(chunks[1]), geo.Range{First: chunks[1].Covers.First, Last: oldest.Last}, true},
		{"end of the newest file", truncate(last), last.Covers, false},
	} {
		for _, appends := range []int{0, 30} {
			t.Run(test.name, func(t *testing.T) {
				o := intact.clone(t)
				must(t, test.harm(o.disk))
				must(t, o.open())
				if test.needsScrub {
					must(t, o.scrub())
				}
				o.damage(test.lost)
				if got := o.Damaged(); !slices.Equal(got, o.model.Damaged) {
					t.Fatalf("found damage at %v, want %v", got, test.lost)
				}
				o.append(o.newEntries(appends))
				must(t, o.checkpoint())
				must(t, o.check())
				must(t, o.repair(peer, everything))
				must(t, o.finish())
				if len(o.model.Entries) != 150+appends {
					t.Errorf("the repaired log has %d entries", len(o.model.Entries))
				}
			})
		}
	}
}

// The deleted offsets divide a missing segment into as many damaged ranges, and each of them ends a read.
func TestCostOfDamageIsLinearInItsDeletions(t *testing.T) {
	const entries = 20_000
	o := newSmall(t, Config{})
	o.options.SegmentBytes = 1 << 30
	all := o.newEntries(entries)
	o.append(all)
	var deleted geo.Ranges
	var kept []entry.Entry
	for offset := geo.Offset(2); offset <= entries; offset += 2 {
		kept = append(kept, all[offset-2])
		deleted = append(deleted, geo.Range{First: offset, Last: offset})
	}
	o.delete(deleted)
	must(t, o.checkpoint())
	must(t, vfs.RemoveAll(o.disk, testDir))
	must(t, o.open())

	allocations := testing.AllocsPerRun(1, func() {
		for offset := geo.Offset(1); offset <= entries; offset++ {
			err := o.reader.Read(geo.Range{First: offset, Last: entries}, part.Canonical, nil)
			want := part.HoleError{Offsets: geo.Range{First: offset, Last: offset}, Corrupt: offset%2 == 1}
			if hole, isHole := errors.AsType[*part.HoleError](err); !isHole || *hole != want {
				t.Fatalf("reading offset %d returns %v, want %v", offset, err, &want)
			}
		}
	})
	if allocations > 3*entries {
		t.Errorf("%d reads have made %.0f allocations", entries, allocations)
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for batch := range slices.Chunk(kept, len(kept)/4) { // the first one turns each of the other ranges into a chunk
		must(t, o.Restore(batch))
	}
	runtime.ReadMemStats(&after)
	if bytes := after.TotalAlloc - before.TotalAlloc; bytes > 10_000*entries {
		t.Errorf("restoring %d entries has allocated %d bytes", len(kept), bytes)
	}
	if got := o.reader.Extent().Entries; len(o.Damaged()) > 0 || got != entries/2 {
		t.Errorf("the log has %d entries, and damage at %s", got, o.Damaged().Brief())
	}
}

func TestReadErrorIsDamageUntilAReadSucceeds(t *testing.T) {
	for _, hasIndex := range []bool{true, false} {
		o, files := newObserved(t, Config{})
		o.options.SegmentBytes = 3 * pageBytes
		o.append(o.newEntries(600))
		must(t, o.checkpoint())
		bad := o.storedChunks(t)[2]
		if !hasIndex {
			o.removeDerivedFiles(t)
		}
		intact := o.model
		files.badFile = bad.file
		files.badPosition = bad.position + 20
		must(t, o.scrub())
		damaged := o.Damaged()
		if !damaged.Covers(bad.Covers) || hasIndex && damaged.Len() != bad.Covers.Len() || damaged[0].Last >= o.segments[0].Covers.Last {
			t.Fatalf("found damage at %v, want %v and, in a scan, at most the rest of its page", damaged, bad.Covers)
		}
		o.damage(damaged[0])
		must(t, o.check())

		files.badFile = ""
		o.model = intact
		must(t, o.scrub())
		must(t, o.check())
	}
}

func TestRewriteDoesNotMakeTheFirstReadErrorPermanent(t *testing.T) {
	o, files := newObserved(t, Config{})
	o.append(o.newEntries(200))
	must(t, o.checkpoint())
	bad := o.storedChunks(t)[0]
	files.badFile = bad.file
	o.delete(geo.Ranges{{First: bad.Covers.Last + 1, Last: o.segments[0].Covers.Last}})
	o.damage(bad.Covers)
	if _, err := o.Rewrite(false); !errors.Is(err, syscall.EIO) {
		t.Fatalf("got %v", err)
	}
	if n, err := o.rewriteAll(false); n > 0 || err != nil {
		t.Fatalf("%d rewrites only to save space: %v", n, err)
	}
	must(t, erase(o))
	files.badFile = ""
	must(t, o.finish())
}

func TestExhaustedDescriptorsAreNotDamage(t *testing.T) {
	o, files := newObserved(t, Config{})
	o.append(o.newEntries(200))
	must(t, o.checkpoint())
	o.append(o.newEntries(3))
	files.openError = syscall.EMFILE
	_, _, countErr := o.reader.Count(geo.Topics{"t.1"}, 0)
	_, lastErr := o.LastOf("absent")
	for _, err := range []error{o.scrub(), countErr, lastErr} {
		if !errors.Is(err, syscall.EMFILE) {
			t.Errorf("got %v", err)
		}
	}
	if got := o.reader.OffsetAt(time.Unix(0, o.model.Entries[100].Kept)); got > 101 {
		t.Errorf("OffsetAt skips to %d", got)
	}
	if got := o.reader.Span(geo.Topics{"t.1"}); got != o.model.Extent() {
		t.Errorf("Span rules out offsets outside %v", got)
	}
	o.trim(3)
	o.delete(geo.Ranges{{First: 5, Last: 6}, {First: 150, Last: 202}})
	files.openError = nil
	must(t, o.checkpoint()) // the totals are still stale
	must(t, o.restart())
	must(t, o.check())
}

// noReasons explains no hole.
type noReasons struct{}

func (noReasons) Explained(context.Context, geo.CommitLog) (geo.Ranges, error) { return nil, nil }
func (noReasons) Suspect(geo.CommitLog, geo.Offset)                            {}

// damagedLog returns a log whose only entry of the subject "rare" is in a chunk with damage that has not been found.
func damagedLog(t *testing.T, cfg Config) (o *owner, rare entry.Entry, lost geo.Range) {
	t.Helper()
	o = newSmall(t, cfg)
	entries := o.newEntries(200)
	entries[99].Subject = []byte("rare")
	o.append(entries)
	must(t, o.checkpoint())
	for _, c := range o.storedChunks(t) {
		if c.Covers.Contains(100) {
			o.flip(c.file, c.position+c.size/2)
			lost = c.Covers
		}
	}
	return o, entries[99], lost
}

func TestCheckedReportsTheDamageThatASearchHasPassed(t *testing.T) {
	o, _, lost := damagedLog(t, Config{})
	checked := part.NewChecked(geo.CommitLog{Log: "ORDERS"}, o.reader, noReasons{})
	last, err := checked.Last(geo.Topics{"rare"})
	must(t, err)
	damaged, err := checked.Damaged(last)
	if err != nil || !slices.Equal(damaged, geo.Ranges{lost}) {
		t.Errorf("Last = %d, and after that Damaged = %v, %v, want %v", last, damaged, err, lost)
	}
}

func TestSearchOfACompactedLogFailsAtDamage(t *testing.T) {
	o, rare, lost := damagedLog(t, Config{History: 1})
	topics := geo.Topics{"rare"}
	_, lastErr := o.reader.Last(topics)
	_, eachErr := o.reader.LastOfEach(topics, 200)
	_, _, countErr := o.reader.Count(topics, 0)
	_, lastOfErr := o.LastOf("rare")
	for i, err := range []error{lastErr, eachErr, countErr, lastOfErr} {
		if hole, ok := errors.AsType[*part.HoleError](err); !ok || *hole != (part.HoleError{Offsets: lost, Corrupt: true}) {
			t.Errorf("search %d: got %v, want corruption at %v", i, err, lost)
		}
	}
	if got := o.reader.OffsetAt(time.Unix(0, rare.Kept)); got != lost.First {
		t.Errorf("OffsetAt = %d, want the beginning of %v", got, lost)
	}
	if got := o.reader.OffsetAt(time.Unix(0, o.model.Entries[189].Kept)); got != 190 {
		t.Errorf("OffsetAt of a later entry = %d, want 190", got)
	}
	o.delete(geo.Ranges{lost}) // the loss is accepted
	must(t, o.check())
}

func TestInvalidDerivedFilesAreRebuilt(t *testing.T) {
	o, files := newObserved(t, Config{})
	o.append(o.newEntries(300))
	must(t, o.checkpoint())
	for _, name := range o.disk.Files() {
		if !strings.HasSuffix(name, logSuffix) {
			o.flip(name, o.random.Int64N(fileSize(o.disk, name)))
		}
	}
	closed := geo.Range{First: 1, Last: o.segments[len(o.segments)-2].Covers.Last}
	readsToSearch := func() int64 {
		must(t, o.open())
		files.reads.Store(0)
		if got := o.reader.NextSpan(geo.Topics{"absent"}, closed); got.Len() > 0 {
			t.Fatalf("found %v", got)
		}
		return files.reads.Load()
	}
	if readsToSearch() == 0 {
		t.Fatal("the invalid files were used")
	}
	must(t, o.check())
	_, err := o.rewriteAll(false)
	must(t, err)
	if n := readsToSearch(); n > 0 {
		t.Errorf("%d reads of segments after their files were rebuilt", n)
	}
}
