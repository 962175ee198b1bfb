package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"geomq/broker/log/part"
	"geomq/broker/log/part/parttest"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
)

const testDir = "part"

var everything = geo.Range{First: 1, Last: math.MaxInt64}

// testSeed returns GEOMQ_SEED, or a random seed.
func testSeed(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(os.Getenv("GEOMQ_SEED"), 10, 64)
	if err != nil {
		seed = rand.Uint64N(1e9)
	}
	t.Logf("GEOMQ_SEED=%d", seed)
	return seed
}

func newRandom(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// owner treats a Log as a shard does, and keeps a model of it. Its WAL and its manifest are in memory, and never fail.
type owner struct {
	*Log
	disk    *vfstest.Disk
	options *Options
	cfg     Config
	random  *rand.Rand
	reader  part.Store
	model   parttest.Model
	variety int // of the subjects

	wal      []func(*Log) error
	manifest checkpoint
	pending  *checkpoint // from the last Sync, if it is not the manifest
}

type checkpoint struct {
	state   []byte
	applied int // the records of the WAL that need no replay
	model   parttest.Model
}

func smallOptions(disk *vfstest.Disk) *Options {
	return &Options{FS: disk, Cache: NewCache(1 << 20), ChunkBytes: 400, SegmentBytes: 2000}
}

func newOwner(disk *vfstest.Disk, options *Options, cfg Config, seed uint64) *owner {
	o := &owner{disk: disk, options: options, cfg: cfg, random: newRandom(seed), variety: 4}
	o.model.Replica = cfg.Replica
	o.manifest.model = o.model
	o.manifest.state, _ = State{}.AppendBinary(nil)
	o.Log = Open(options, testDir, cfg, State{})
	o.reader = o.NewReader()
	return o
}

// newSmall returns an owner of a log with small chunks and segments.
func newSmall(t testing.TB, cfg Config) *owner {
	t.Helper()
	seed := testSeed(t)
	disk := vfstest.New(seed)
	return newOwner(disk, smallOptions(disk), cfg, seed)
}

func (o *owner) record(mutation func(*Log) error) error {
	o.wal = append(o.wal, mutation)
	return mutation(o.Log)
}

// newEntries returns entries after the log's end.
func (o *owner) newEntries(n int) (entries []entry.Entry) {
	for i := range n {
		entries = append(entries, parttest.RandomEntry(o.random, o.model.Last+geo.Offset(i+1), o.variety))
	}
	return entries
}

func (o *owner) append(entries []entry.Entry) {
	o.model.Append(entries)
	_ = o.record(func(l *Log) error {
		l.Append(entries)
		return nil
	})
}

func (o *owner) skip(last geo.Offset) {
	o.model.Last = max(o.model.Last, last)
	_ = o.record(func(l *Log) error {
		l.Skip(last)
		return nil
	})
}

func (o *owner) lose(last geo.Offset) {
	o.model.Damaged = o.model.Damaged.Add(geo.Range{First: o.model.Last + 1, Last: last})
	o.model.Last = max(o.model.Last, last)
	_ = o.record(func(l *Log) error {
		l.Lose(last)
		return nil
	})
}

// delete records only offsets that exist, as a leader does, because a replay may find a longer log. So do trim and restore.
func (o *owner) delete(offsets geo.Ranges) {
	o.model.Delete(offsets)
	existing := offsets.Intersect(o.model.Extent())
	o.Delete(offsets)
	o.wal = append(o.wal, func(l *Log) error {
		l.Delete(existing)
		return nil
	})
}

func (o *owner) trim(first geo.Offset) {
	o.model.Trim(first)
	existing := o.model.Trimmed + 1
	o.Trim(first)
	o.wal = append(o.wal, func(l *Log) error {
		l.Trim(existing)
		return nil
	})
}

func (o *owner) restore(entries []entry.Entry) error {
	var existing []entry.Entry
	for _, e := range entries {
		if o.model.Extent().Contains(e.Offset) {
			existing = append(existing, e)
		}
		if o.model.Holes().Contains(e.Offset) {
			o.put(e)
		}
	}
	o.wal = append(o.wal, func(l *Log) error { return l.Restore(existing) })
	return o.Restore(entries)
}

// put adds an entry to the model.
func (o *owner) put(e entry.Entry) {
	o.model.Delete(geo.Ranges{{First: e.Offset, Last: e.Offset}})
	o.model.Entries = append(o.model.Entries, e)
	slices.SortFunc(o.model.Entries, func(a, b entry.Entry) int { return cmp.Compare(a.Offset, b.Offset) })
}

// repair repairs the log from a peer.
func (o *owner) repair(peer *owner, r geo.Range) error {
	data, covered, err := peer.Export(r, math.MaxInt)
	if err != nil {
		return err
	}
	for _, repaired := range geo.Minus(o.model.Damaged.Intersect(covered), peer.model.Damaged) {
		o.model.Delete(geo.Ranges{repaired})
		for _, e := range peer.model.In(repaired) {
			o.put(e)
		}
	}
	return o.record(func(l *Log) error { return l.Repair(data) })
}

// catchUp imports what follows the log's end, and perhaps a little before.
func (o *owner) catchUp(peer *owner, from geo.Offset, maxBytes int) error {
	data, covered, err := peer.Export(geo.Range{First: from, Last: math.MaxInt64}, maxBytes)
	if err != nil {
		return err
	}
	added := geo.Range{First: o.model.Last + 1, Last: covered.Last}
	o.model.Append(peer.model.In(added))
	o.model.Damaged = geo.Union(o.model.Damaged, peer.model.Damaged.Intersect(added))
	o.model.Last = max(o.model.Last, covered.Last)
	return o.record(func(l *Log) error { return l.Import(data) })
}

func (o *owner) sync() error {
	state, err := o.Sync()
	if err != nil {
		return err
	}
	o.pending = &checkpoint{applied: len(o.wal), model: o.model}
	o.pending.state, err = state.AppendBinary(nil)
	return err
}

// commit stores the last State in the manifest, and releases the files of earlier ones.
func (o *owner) commit() error {
	if o.pending != nil {
		o.manifest = *o.pending
		o.pending = nil
	}
	return o.Release()
}

func (o *owner) checkpoint() error {
	if err := o.sync(); err != nil {
		return err
	}
	return o.commit()
}

// rewriteAll rewrites until nothing is left to do, and returns the number of rewrites.
func (o *owner) rewriteAll(erase bool) (int, error) {
	for n := range 1000 {
		if done, err := o.Rewrite(erase); !done {
			return n, err
		}
	}
	return 0, errors.New("the rewrites do not end")
}

// open opens the log from the manifest.
func (o *owner) open() error {
	_ = o.Close() // fails after a crash
	var state State
	if err := state.UnmarshalBinary(o.manifest.state); err != nil {
		return err
	}
	o.pending = nil
	o.Log = Open(o.options, testDir, o.cfg, state)
	o.reader = o.NewReader()
	return o.Clean()
}

// restart opens the log, verifies that it is as at the checkpoint, and replays the WAL from some records before that.
func (o *owner) restart() error {
	if err := o.open(); err != nil {
		return err
	}
	if err := o.checkAgainst(&o.manifest.model); err != nil {
		return fmt.Errorf("before the replay: %w", err)
	}
	for _, mutation := range o.wal[max(o.manifest.applied-o.random.IntN(4), 0):] {
		if err := mutation(o.Log); err != nil {
			return err
		}
	}
	return nil
}

func (o *owner) check() error { return o.checkAgainst(&o.model) }

func (o *owner) checkAgainst(m *parttest.Model) error {
	if err := m.CheckReads(o.reader, o.random); err != nil {
		return err
	}
	if got := o.Damaged(); o.Last() != m.Last || !slices.Equal(got, m.Damaged) {
		return fmt.Errorf("the log ends at %d and has damage at %v, want %d and %v", o.Last(), got, m.Last, m.Damaged)
	}
	if n := len(m.Entries); n > 0 && o.reader.Extent().LastTime.UnixNano() != m.Entries[n-1].Kept {
		return fmt.Errorf("the last time is not that of offset %d", m.Entries[n-1].Offset)
	}
	if o.cfg.History == 0 || len(m.Damaged) == 0 { // otherwise they fail
		if err := m.CheckSearches(o.reader, o.random); err != nil {
			return err
		}
	}
	return errors.Join(o.checkLastOf(m), o.checkSuperseded(m), o.checkExport(m))
}

func (o *owner) checkLastOf(m *parttest.Model) error {
	subject := string(parttest.RandomEntry(o.random, 1, o.variety).Subject)
	var want geo.Offset
	for _, e := range m.Entries {
		if string(e.Subject) == subject {
			want = e.Offset
		}
	}
	got, err := o.LastOf(subject)
	if concealed := m.Damaged.Intersect(geo.Range{First: want, Last: m.Last}); len(concealed) > 0 {
		if hole, ok := errors.AsType[*part.HoleError](err); !ok || !hole.Corrupt || !concealed.Covers(hole.Offsets) {
			return fmt.Errorf("LastOf(%q) = %d, %v, want the damage at %v", subject, got, err, concealed)
		}
	} else if got != want || err != nil {
		return fmt.Errorf("LastOf(%q) = %d, %v, want %d", subject, got, err, want)
	}
	return nil
}

func (o *owner) checkSuperseded(m *parttest.Model) error {
	if o.cfg.History == 0 {
		return nil
	}
	var offsets []geo.Offset
	newer := map[string]int{}
	for _, e := range slices.Backward(m.Entries) {
		if newer[string(e.Subject)] >= o.cfg.History {
			offsets = append(offsets, e.Offset)
		}
		newer[string(e.Subject)]++
		if string(entry.Value(e.Header, "Nats-Rollup")) == "sub" {
			newer[string(e.Subject)] = o.cfg.History
		}
	}
	slices.Reverse(offsets)
	want := geo.RangesOf(offsets)
	limit := 1 + o.random.IntN(2*len(offsets)+1)
	got, err := o.Superseded(limit)
	if err != nil || got.Len() != uint64(min(limit, len(offsets))) || len(geo.Minus(got, want)) > 0 {
		return fmt.Errorf("Superseded(%d) = %v, %v, want %v", limit, got, err, want)
	}
	if got := o.reader.Extent().Subjects; got != len(newer) {
		return fmt.Errorf("the extent has %d subjects, want %d", got, len(newer))
	}
	return nil
}

func (o *owner) checkExport(m *parttest.Model) error {
	r := m.RandomRange(o.random)
	maxBytes := 1 << o.random.IntN(14)
	data, covered, err := o.Export(r, maxBytes)
	if err != nil {
		return err
	}
	want := r.Intersect(m.Extent())
	isComplete := covered.Len() == want.Len() || len(data) >= maxBytes
	if covered.First != want.First || covered.Len() > want.Len() || !isComplete {
		return fmt.Errorf("Export(%v, %d) covers %v of %v in %d bytes", r, maxBytes, covered, want, len(data))
	}
	entries, err := Entries(data)
	if err := errors.Join(err, parttest.CompareEntries(entries, m.In(covered))); err != nil {
		return fmt.Errorf("Export(%v): %w", r, err)
	}
	return nil
}

// checkFiles verifies, after a checkpoint, that the directory has only the files and the bytes of the log's segments.
func (o *owner) checkFiles() error {
	sizes := map[string]int64{}
	for _, s := range o.segments {
		sizes[o.fileName(s.id, logSuffix)] = s.size
		sizes[o.fileName(s.id, indexSuffix)] = -1
		sizes[o.fileName(s.id, summarySuffix)] = -1
	}
	for _, name := range o.disk.Files() {
		want, listed := sizes[name]
		if got := fileSize(o.disk, name); !listed || want >= 0 && got != want {
			return fmt.Errorf("%s has %d bytes, want %d (listed: %t)", name, got, want, listed)
		}
	}
	return nil
}

func fileSize(disk *vfstest.Disk, name string) int64 {
	file, err := disk.Open(name)
	if err != nil {
		return 0
	}
	defer file.Close()
	size, _ := file.Size()
	return size
}
