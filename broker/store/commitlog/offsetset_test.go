package commitlog

import (
	"slices"
	"testing"

	"geomq/geo"
)

func TestOffsetSetBehavesLikeRanges(t *testing.T) {
	random := newRandom(testSeed(t))
	randomRange := func(maxLength geo.Offset) geo.Range {
		first := 1 + random.N[geo.Offset](5000)
		return geo.Range{First: first, Last: first + random.N(maxLength)}
	}
	var set offsetSet
	var want geo.Ranges
	maxLeaves := 0
	for i := range 3000 {
		snapshot, before := slices.Clone(set), want
		switch r := randomRange(2); {
		case i%500 == 499:
			r = randomRange(2000)
			set.add(r)
			want = want.Add(r)
		case i%100 == 0:
			removed := geo.Union(geo.Ranges{r, randomRange(1000), randomRange(3)})
			set.remove(removed...)
			want = geo.Minus(want, removed)
		default:
			set.add(r)
			want = want.Add(r)
		}
		maxLeaves = max(maxLeaves, len(set))
		r := randomRange(1 << random.IntN(12))
		shared := want.Intersect(r)
		if !slices.Equal(set.ranges(), want) || !slices.Equal(set.intersect(r), shared) || set.overlaps(r) != (len(shared) > 0) {
			t.Fatalf("step %d: got %v, want %v, or a wrong answer for %v", i, set, want, r)
		}
		if !slices.Equal(snapshot.ranges(), before) {
			t.Fatalf("step %d has changed a snapshot", i)
		}
	}
	if maxLeaves < 3 {
		t.Errorf("the set had at most %d leaves", maxLeaves)
	}
}
