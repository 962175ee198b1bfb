package geo

import (
	"testing"

	"pgregory.net/rapid"
)

// TestRangesAreASet compares Ranges with a map of offsets.
func TestRangesAreASet(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var set Ranges
		model := map[Offset]bool{}
		draw := func(name string) Range {
			first := Offset(rapid.IntRange(1, 60).Draw(t, name))
			return Range{First: first, Last: first + Offset(rapid.IntRange(0, 9).Draw(t, name+" length")) - 1}
		}
		for range rapid.IntRange(0, 12).Draw(t, "adds") {
			r := draw("added")
			set = set.Add(r)
			for o := r.First; o <= r.Last; o++ {
				model[o] = true
			}
		}
		for i := 1; i < len(set); i++ {
			if set[i-1].Last+1 >= set[i].First {
				t.Fatalf("%v and %v touch", set[i-1], set[i])
			}
		}
		asked := draw("asked")
		var within, without Ranges
		for o := asked.First; o <= asked.Last; o++ {
			one := Range{First: o, Last: o}
			if set.Contains(o) != model[o] {
				t.Fatalf("%v contains %d: %v", set, o, !model[o])
			}
			if model[o] {
				within = within.Add(one)
			} else {
				without = without.Add(one)
			}
		}
		if uint64(len(model)) != set.Len() {
			t.Fatalf("%v has %d offsets, counts %d", set, len(model), set.Len())
		}
		if set.Covers(asked) != (without.Len() == 0) {
			t.Fatalf("%v covers %v: %v", set, asked, set.Covers(asked))
		}
		if got := set.Intersect(asked); !same(got, within) {
			t.Fatalf("%v ∩ %v = %v, not %v", set, asked, got, within)
		}
		if got := set.Without(asked); !same(got, without) {
			t.Fatalf("%v without %v = %v, not %v", asked, set, got, without)
		}
	})
}

func same(a, b Ranges) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i] != b[i] {
			return false
		}
	}
	return true
}

func TestSetOperationsMatchModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func(name string) (set Ranges) {
			for _, o := range rapid.SliceOf(rapid.IntRange(1, 40)).Draw(t, name) {
				set = set.Add(Range{First: Offset(o), Last: Offset(o + o%3)})
			}
			return set
		}
		a, b := draw("a"), draw("b")
		var union, minus, common []Offset
		for o := range Offset(50) {
			if a.Contains(o) || b.Contains(o) {
				union = append(union, o)
			}
			if a.Contains(o) && !b.Contains(o) {
				minus = append(minus, o)
			}
			if a.Contains(o) && b.Contains(o) {
				common = append(common, o)
			}
		}
		if got := Union(a, b); !same(got, RangesOf(union)) {
			t.Fatalf("Union(%v, %v) = %v", a, b, got)
		}
		if got := Minus(a, b); !same(got, RangesOf(minus)) {
			t.Fatalf("Minus(%v, %v) = %v", a, b, got)
		}
		if got := Common(a, b); !same(got, RangesOf(common)) {
			t.Fatalf("Common(%v, %v) = %v", a, b, got)
		}
	})
}

// TestSetOperationsDoNotCopyPerRange: a purge by subject leaves one range per deleted entry, so copying the set
// for each range is quadratic.
func TestSetOperationsDoNotCopyPerRange(t *testing.T) {
	var odd []Offset
	for o := Offset(1); o < 4000; o += 2 {
		odd = append(odd, o)
	}
	sparse, all := RangesOf(odd), Ranges{{First: 1, Last: 4000}}
	for name, operation := range map[string]func(){
		"Minus":   func() { Minus(all, sparse) },
		"Common":  func() { Common(sparse, all) },
		"Deleted": func() { Deleted([]Deletion{{Offsets: odd}}) },
	} {
		if n := testing.AllocsPerRun(1, operation); n > 100 {
			t.Errorf("%s makes %v allocations for %d ranges", name, n, len(sparse))
		}
	}
}
