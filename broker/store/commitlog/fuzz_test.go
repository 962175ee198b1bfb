package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"testing"

	"geomq/broker/log/part"
	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/chunk"
)

// fuzzLog returns a log with two segments, holes, hidden entries and damage.
func fuzzLog(t testing.TB) *owner {
	t.Helper()
	disk := vfstest.New(1)
	o := newOwner(disk, &Options{FS: disk, ChunkBytes: 300, SegmentBytes: 600}, Config{Raw: true}, 1)
	o.append(o.newEntries(12))
	o.lose(15)
	o.skip(18)
	o.append(o.newEntries(3))
	o.trim(2)
	o.delete(geo.Ranges{{First: 4, Last: 5}})
	must(t, o.checkpoint())
	return o
}

// exercise uses a log whose content is arbitrary. That may fail, but must end without a panic.
func exercise(l *Log) {
	store := l.NewReader()
	store.Extent()
	_ = store.ReadBatch(1, math.MaxInt, &part.Batch{})
	_, _ = store.Holes()
	_, _, _ = store.Count(geo.Topics{"t.*"}, 0)
	_, _ = store.LastOfEach(nil, math.MaxInt64)
	_, _, _ = l.Export(everything, math.MaxInt)
	l.Delete(geo.Ranges{{First: 7, Last: 8}})
	_, _ = l.Rewrite(true)
	_, _ = l.Sync()
}

func FuzzState(f *testing.F) {
	o := fuzzLog(f)
	f.Add(o.manifest.state)
	empty, _ := State{}.AppendBinary(nil)
	f.Add(empty)
	f.Fuzz(func(t *testing.T, data []byte) {
		var state, again State
		if err := state.UnmarshalBinary(data); err != nil {
			return
		}
		encoded, _ := state.AppendBinary(nil)
		must(t, again.UnmarshalBinary(encoded))
		if second, _ := again.AppendBinary(nil); !bytes.Equal(encoded, second) {
			t.Fatal("the State does not round-trip")
		}
		for i := range min(len(state.segments), len(o.segments)) { // the input may be from another process
			state.segments[i].id = o.segments[i].id
		}
		exercise(Open(&Options{FS: o.disk.Clone()}, testDir, Config{}, state))
	})
}

func TestTruncatedOrExtendedStateIsInvalid(t *testing.T) {
	data := append(fuzzLog(t).manifest.state, 0)
	for size := range len(data) + 1 {
		err := new(State).UnmarshalBinary(data[:size])
		if errors.Is(err, ErrState) == (size == len(data)-1) {
			t.Errorf("%d of %d bytes: got %v", size, len(data)-1, err)
		}
	}
}

// FuzzDerivedFiles gives its input valid checksums.
func FuzzDerivedFiles(f *testing.F) {
	intact := fuzzLog(f)
	oldest := &intact.segments[0].layout
	f.Add(intact.readDerived(oldest, indexSuffix), intact.readDerived(oldest, summarySuffix))
	f.Fuzz(func(t *testing.T, index, summary []byte) {
		o := intact.clone(t)
		must(t, o.writeDerived(oldest, indexSuffix, index))
		must(t, o.writeDerived(oldest, summarySuffix, summary))
		exercise(o.Log)
	})
}

// FuzzSegment overwrites bytes of the newest segment. Whatever can then be read must be what was stored.
func FuzzSegment(f *testing.F) {
	intact := fuzzLog(f)
	name := intact.fileName(intact.segments[len(intact.segments)-1].id, logSuffix)
	content, err := vfs.ReadFile(intact.disk, name)
	must(f, err)
	f.Add(uint16(3), content[:100])
	f.Add(uint16(50), []byte(chunk.Magic))
	f.Fuzz(func(t *testing.T, position uint16, data []byte) {
		o := intact.clone(t)
		o.disk.Corrupt(name, int64(position), data)
		must(t, o.scrub())
		for _, r := range o.Damaged() {
			o.damage(r)
		}
		must(t, o.check())
	})
}

// FuzzExport gives the chunks of its input valid checksums. A log must store exactly the entries of an export that it accepts.
func FuzzExport(f *testing.F) {
	intact := fuzzLog(f)
	data, _, err := intact.Export(everything, math.MaxInt)
	must(f, err)
	f.Add(data)
	f.Fuzz(func(t *testing.T, data []byte) {
		data = slices.Clone(data)
		for position := 0; position+chunk.HeaderBytes <= len(data); {
			size := int(binary.LittleEndian.Uint32(data[position+len(chunk.Magic):]))
			size = min(max(size, chunk.HeaderBytes), len(data)-position)
			chunk.Seal(data[position:position+size], chunk.Location{Segment: exportID, Position: int64(position)})
			position += size
		}
		entries, decodeErr := Entries(data)
		if err := intact.clone(t).Repair(data); (err == nil) != (decodeErr == nil) {
			t.Fatalf("Repair: %v, but Entries: %v", err, decodeErr)
		}
		disk := vfstest.New(1)
		o := newOwner(disk, smallOptions(disk), Config{}, 1)
		o.skip(2)
		if o.Import(data) != nil {
			return
		}
		must(t, decodeErr)
		o.model.Append(entries)
		o.model.Last = o.Last()
		o.model.Damaged = o.Damaged()
		must(t, o.checkpoint())
		must(t, o.model.CheckReads(o.reader, o.random))
		exercise(o.Log)
	})
}
