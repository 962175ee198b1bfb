package varint

import (
	"encoding/binary"
	"math"
	"slices"
	"testing"

	"geomq/geo"
)

func TestFieldsRoundTripAndEveryTruncationFails(t *testing.T) {
	ranges := geo.Ranges{{First: 1, Last: 1}, {First: 3, Last: 9}, {First: 1 << 40, Last: math.MaxInt64}}
	b := binary.AppendUvarint(nil, math.MaxUint64)
	b = binary.AppendVarint(b, math.MinInt64)
	b = AppendRanges(b, ranges)
	b = AppendBytes(b, []byte("name"))
	for size := range len(b) + 1 {
		r := NewReader(b[:size])
		same := r.Uint() == math.MaxUint64 && r.Int() == math.MinInt64 && slices.Equal(r.Ranges(), ranges) && string(r.Bytes()) == "name"
		if complete := size == len(b); same != complete || r.Done() != complete || r.Failed() == complete {
			t.Errorf("%d of %d bytes: same fields %t, done %t", size, len(b), same, r.Done())
		}
	}
}

func FuzzRangesAreValid(f *testing.F) {
	for _, ranges := range []geo.Ranges{
		{{First: 1, Last: 5}, {First: 7, Last: 7}},
		{{First: 0, Last: 5}},
		{{First: 1, Last: 5}, {First: 6, Last: 7}},
		{{First: 5, Last: 4}},
		{{First: 5, Last: math.MaxInt64 + 1}},
	} {
		f.Add(AppendRanges(nil, ranges))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		ranges := NewReader(data).Ranges()
		valid := geo.Union(ranges).Intersect(geo.Range{First: 1, Last: math.MaxInt64})
		if !slices.Equal(ranges, valid) {
			t.Errorf("got %v", ranges)
		}
	})
}
