package group

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
)

// set converts a Position to a map.
func set(p Position) map[geo.Offset]bool {
	all := map[geo.Offset]bool{}
	for _, r := range p {
		for o := r.First; o <= r.Last; o++ {
			all[o] = true
		}
	}
	return all
}

func position(t *rapid.T, name string) Position {
	var p geo.Ranges
	for range rapid.IntRange(0, 8).Draw(t, name+" stretches") {
		first := geo.Offset(rapid.IntRange(1, 40).Draw(t, "first"))
		p = p.Add(geo.Range{First: first, Last: first + geo.Offset(rapid.IntRange(0, 9).Draw(t, "more"))})
	}
	return Position(p)
}

func TestPositionsAreSets(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, q := position(t, "p"), position(t, "q")
		in, other, both := set(p), set(q), p.Union(q)
		if left := p.Without(q); !slices.Equal(geo.Ranges(left), geo.Minus(geo.Ranges(p), geo.Ranges(q))) {
			t.Fatalf("%v without %v is %v", p, q, left)
		}
		covers := true
		for o := geo.Offset(1); o <= 60; o++ {
			if both.Contains(o) != (in[o] || other[o]) {
				t.Fatalf("%v and %v make %v: wrong about %d", p, q, both, o)
			}
			covers = covers && (in[o] || !other[o])
		}
		if p.Covers(q) != covers || !both.Covers(p) || !both.Covers(q) {
			t.Fatalf("%v covers %v: %t", p, q, p.Covers(q))
		}
		for i, r := range both {
			if r.Len() == 0 || i > 0 && r.First <= both[i-1].Last+1 {
				t.Fatalf("%v is not canonical", both)
			}
		}
		floor := geo.Offset(0)
		for in[floor+1] {
			floor++
		}
		if p.Floor() != floor || p.Above() != uint64(len(in))-uint64(floor) {
			t.Fatalf("the floor of %v is %d, above it are %d", p, p.Floor(), p.Above())
		}
		text, err := json.Marshal(p)
		var again Position
		if err != nil || json.Unmarshal(text, &again) != nil || !slices.Equal(again, p) {
			t.Fatalf("%v is written %s and read %v, %v", p, text, again, err)
		}
	})
}

func TestExceptOmitsOpenOffsets(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		last := geo.Offset(rapid.IntRange(0, 30).Draw(t, "last"))
		open := map[geo.Offset]bool{}
		for _, o := range rapid.SliceOf(rapid.IntRange(1, 35)).Draw(t, "open") {
			open[geo.Offset(o)] = true
		}
		var sorted []geo.Offset
		for o := range open {
			sorted = append(sorted, o)
		}
		slices.Sort(sorted)
		p := Except(last, sorted)
		for o := geo.Offset(1); o <= 40; o++ {
			if p.Contains(o) != (o <= last && !open[o]) {
				t.Fatalf("up to %d but %v is %v: wrong about %d", last, sorted, p, o)
			}
		}
	})
}

func TestLongPositionIsEncodedExactly(t *testing.T) {
	var p Position
	for o := geo.Offset(1); o <= 30_000; o += 2 {
		p = append(p, geo.Range{First: o, Last: o})
	}
	text, err := json.Marshal(p)
	var again Position
	if err != nil || json.Unmarshal(text, &again) != nil || !slices.Equal(again, p) {
		t.Fatalf("%d ranges are read as %d, %v", len(p), len(again), err)
	}
}

func FuzzPosition(f *testing.F) {
	for _, text := range []string{"[]", "[0,3,2]", "[5,1,7]", "[0]", "[1,0]", "[18446744073709551615,1]", "null", "[1,-1]"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var p, again Position
		if err := json.Unmarshal(b, &p); err != nil {
			if json.Valid(b) && !errors.Is(err, ErrPosition) {
				t.Fatalf("%s: %v", b, err)
			}
			return
		}
		text, err := json.Marshal(p)
		if err != nil || json.Unmarshal(text, &again) != nil || !slices.Equal(p, again) {
			t.Fatalf("%s is read %v, written %s and read %v, %v", b, p, text, again, err)
		}
	})
}
