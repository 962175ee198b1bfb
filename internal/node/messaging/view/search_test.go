package view

import (
	"context"
	"iter"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"

	"geomq/geo"
	"geomq/geo/entry"
)

// The search finds exactly the removed entries without scanning the view, also where merging was rewound.
func TestSearchFindsRemovedEntriesWithoutScanning(t *testing.T) {
	const entries = 40_000
	logs := []geo.CommitLog{{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}, {Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"}}
	skipped := geo.Range{First: entries/2 + 1, Last: entries/2 + skipMargin}
	gone := map[geo.CommitLog]geo.Ranges{logs[0]: {{First: 1, Last: 50}, {First: 9000, Last: 9010}}, logs[1]: {{First: 15_000, Last: 15_003}}}
	var view []entry.Entry
	var want []geo.Offset
	rng, v, offset := rand.New(rand.NewPCG(1, 1)), Vector{}, geo.Offset(0)
	for range entries {
		if offset++; offset == skipped.First {
			offset, v[logs[0]] = skipped.Last+1, At{Offset: 8000}
		}
		log := logs[rng.IntN(2)]
		v[log] = At{Offset: v[log].Offset + 1}
		view = append(view, entry.Entry{Offset: offset, Header: put(nil, v.Text(log), nil)})
		if gone[log].Contains(v[log].Offset) {
			want = append(want, offset)
		}
	}
	read := 0
	b := &Builder{Config{
		Missing: func(context.Context, geo.Range) (geo.Ranges, error) { return geo.Ranges{skipped}, nil },
		Entries: func(_ context.Context, _ geo.CommitLog, r geo.Range) iter.Seq2[*entry.Entry, error] {
			return func(yield func(*entry.Entry, error) bool) {
				i := sort.Search(len(view), func(i int) bool { return view[i].Offset >= r.First })
				for ; i < len(view) && view[i].Offset <= r.Last && yield(&view[i], nil); i++ {
					read++
				}
			}
		},
	}}
	var got []geo.Offset
	b.Remove = func(_ context.Context, first geo.Offset, offsets []geo.Offset) error {
		got = append(geo.OffsetsOf(geo.Ranges{{First: 1, Last: first - 1}}), offsets...)
		return nil
	}
	if err := (&pruner{Builder: b}).remove(t.Context(), &search{gone: gone}, geo.Extent{First: 1, Last: offset}); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(got, want) || read > entries/8 {
		t.Errorf("read %d entries and removed %v, want %v", read, got, want)
	}
}
