package group

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
)

func TestFingerprintsConverge(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func() (p Progress) {
			for range rapid.IntRange(0, 8).Draw(t, "runs") {
				f := Fingerprint{ID: rapid.Int64Range(1, 10).Draw(t, "id")}
				f.Last.Offset = geo.Offset(rapid.IntRange(1, 3).Draw(t, "last"))
				p.Fingerprints = p.Fingerprints.Merge(Fingerprints{f})
			}
			return p
		}
		p, q, r := draw(), draw(), draw()
		one, other := p.Merge(q).Merge(r), r.Merge(q).Merge(p)
		if !slices.Equal(one.Fingerprints, other.Fingerprints) || !one.Knows(p) || !one.Knows(q) {
			t.Fatalf("the merges are %v and %v", one.Fingerprints, other.Fingerprints)
		}
		if changes := !slices.Equal(p.Merge(q).Fingerprints, p.Fingerprints); p.Knows(q) == changes {
			t.Fatalf("%v knows %v: %t", p.Fingerprints, q.Fingerprints, p.Knows(q))
		}
	})
}
