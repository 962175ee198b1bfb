package chunk

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
	"geomq/geo/entry"
)

func entriesOf(c *Chunk) []entry.Entry {
	entries := make([]entry.Entry, c.Len())
	for i := range entries {
		c.Entry(i, &entries[i])
	}
	return entries
}

func drawBytes(t *rapid.T, label string) []byte {
	unit := rapid.SliceOfN(rapid.Byte(), 0, 8).Draw(t, label)
	return append([]byte{}, bytes.Repeat(unit, rapid.IntRange(0, 40).Draw(t, "repetitions"))...)
}

func TestChunksCoverEveryOffsetAndRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limit := rapid.IntRange(1, 3000).Draw(t, "limit")
		b := NewBuilder(rapid.SampledFrom([]geo.Offset{0, 1000, 1 << 62}).Draw(t, "last"), limit)
		next := b.Last() + 1
		var want, got []entry.Entry
		var lost, markers geo.Ranges
		step := func() geo.Offset {
			return b.Last() + rapid.SampledFrom([]geo.Offset{1, 1, 1, 1, 2, 1000}).Draw(t, "step")
		}
		for _, kind := range rapid.SliceOfN(rapid.IntRange(0, 15), 20, 60).Draw(t, "kinds") {
			switch kind {
			case 15:
				b.Skip(step())
			case 14:
				lost = lost.Add(geo.Range{First: b.Last() + 1, Last: step()})
				b.Lose(lost[len(lost)-1].Last)
			default:
				e := entry.Entry{Offset: step(), Time: rapid.Int64().Draw(t, "time"), Subject: drawBytes(t, "subject"), Body: drawBytes(t, "body")}
				e.Kept = []int64{e.Time, e.Time + 5, 7, rapid.Int64().Draw(t, "kept")}[kind/4]
				if kind%2 == 0 {
					e.Header = drawBytes(t, "header")
				}
				b.Add(&e)
				want = append(want, e)
			}
		}
		b.Cut()
		for _, c := range b.Complete() {
			if c.Covers.First != next || c.Len() > 1 && c.Bytes >= 2*int64(limit) {
				t.Fatalf("a chunk of %d bytes covers %v, and should begin at %d", c.Bytes, c.Covers, next)
			}
			next = c.Covers.Last + 1
			decoded, err := Decode(Encode(nil, c, rapid.SampledFrom([]Compression{Raw, Zstd, Fast}).Draw(t, "compression")), Entries)
			if err != nil || decoded.Stats != c.Stats {
				t.Fatalf("the chunk at %v: %v", c.Covers, err)
			}
			got = append(got, entriesOf(decoded)...)
			if decoded.Marker {
				markers = markers.Add(decoded.Covers)
			}
		}
		if next != b.Last()+1 || !slices.Equal(markers, lost) || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %v and markers at %v before %d, want %v and %v through %d", got, markers, next, want, lost, b.Last())
		}
	})
}

// sample returns a chunk with a hole, and with a distinct subject for each entry.
func sample(count int) *Chunk {
	b := NewBuilder(0, 1<<20)
	for i := range int64(count) {
		e := entry.Entry{Offset: geo.Offset(i + 2), Time: 1000 + i, Kept: 2000, Subject: fmt.Append(nil, "a.", i), Body: []byte("body")}
		if i == 1 {
			e.Header = []byte("header")
		}
		b.Add(&e)
	}
	b.Cut()
	return b.Pop()
}

// Stored chunks must stay readable, so a change of these bytes needs a new version.
func TestFormatIsStable(t *testing.T) {
	const want = "c747510150000000762da1375efbbbc2" + "00030001010154a01f0c10000003612e300202013102" +
		"0f0f000000d00f02030300070404612e30612e31" + "0e0e000000626f6479686561646572626f6479" + "05d00f"
	encoded := Encode(nil, sample(2), Raw)
	Seal(encoded, Location{Segment: 1, Position: 2})
	if got := hex.EncodeToString(encoded); got != want {
		t.Errorf("the chunk is %s", got)
	}
	const wantBloom = "c9000d32"
	if got := hex.EncodeToString(newBloom([]uint64{subjectKey("a.b"), tokenKey(1, "b"), tokenKey(2, "b"), 1 << 63})); got != wantBloom {
		t.Errorf("the Bloom filter is %s", got)
	}
}

func TestChecksumCoversEveryBitAndTheLocation(t *testing.T) {
	at := Location{Segment: 7, Position: 100}
	encoded := Encode(nil, sample(20), Zstd)
	Seal(encoded, at)
	if err := Verify(encoded, at); err != nil {
		t.Fatal(err)
	}
	for i := range 8 * len(encoded) {
		encoded[i/8] ^= 1 << (i % 8)
		if Verify(encoded, at) == nil {
			t.Errorf("bit %d is not covered", i)
		}
		encoded[i/8] ^= 1 << (i % 8)
		if Verify(encoded[:i/8], at) == nil {
			t.Errorf("the first %d bytes are valid", i/8)
		}
	}
	for _, other := range []Location{{Segment: 8, Position: 100}, {Segment: 7, Position: 101}} {
		if _, err := Size(encoded, other); err == nil {
			t.Errorf("the header is valid at %v", other)
		}
	}
}

// FuzzDecode omits the checksum, which would reject nearly every input.
func FuzzDecode(f *testing.F) {
	f.Add(Encode(nil, sample(3), Raw))
	f.Add(Encode(nil, sample(40), Zstd))
	f.Add(Encode(nil, sample(40), Fast))
	f.Add(Encode(nil, &Chunk{Stats: StatsAfter(0)}, Zstd))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		_ = Verify(encoded, Location{})
		meta, metaErr := DecodeMeta(encoded)
		c, err := Decode(encoded, Entries)
		if err != nil {
			return
		}
		if metaErr != nil || meta.Stats != c.Stats || !slices.Equal(meta.Holes, c.Holes()) {
			t.Fatalf("the meta is %v, %v, but the chunk has %v", meta, metaErr, c.Stats)
		}
		again, err := Decode(Encode(nil, c, Raw), Entries)
		if err != nil || !reflect.DeepEqual(entriesOf(again), entriesOf(c)) {
			t.Fatalf("the chunk does not round-trip: %v", err)
		}
	})
}
