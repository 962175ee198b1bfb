package group

import (
	"cmp"
	"slices"

	"geomq/geo"
)

// maxFingerprints is the number of recent fingerprints that a part remembers.
const maxFingerprints = 6

// A Fingerprint identifies the history of a log in which one cursor has passed offsets, during one run of its node.
type Fingerprint struct {
	// ID is unique within a part, and is higher for a later run.
	ID int64 `json:"id"`
	// Base and First are the entries before and after the start of the node. A second history begins with a restart of the origin,
	// so they reveal the exact offset, even in a copy that ends before Last.
	Base  geo.Anchor `json:"base,omitzero"`
	First geo.Anchor `json:"first,omitzero"`
	// Last is the highest entry that the cursor has passed, and Epoch is its epoch, or an earlier one.
	Last  geo.Anchor `json:"last,omitzero"`
	Epoch uint64     `json:"epoch,omitempty"`
}

// Anchors returns the anchors of f that are set, in ascending order.
func (f Fingerprint) Anchors() []geo.Anchor {
	anchors := slices.DeleteFunc([]geo.Anchor{f.Base, f.First, f.Last}, func(a geo.Anchor) bool { return a.Offset == 0 })
	slices.SortFunc(anchors, func(a, b geo.Anchor) int { return cmp.Compare(a.Offset, b.Offset) })
	return anchors
}

// compare orders the states of one fingerprint. Its offsets only grow.
func (f Fingerprint) compare(g Fingerprint) int {
	return cmp.Or(cmp.Compare(f.Last.Offset, g.Last.Offset), cmp.Compare(f.First.Offset, g.First.Offset), cmp.Compare(f.Base.Offset, g.Base.Offset))
}

// Fingerprints lists the latest fingerprints of a part, and the one that reaches furthest, by ascending ID. It is immutable.
//
// A position is the union of what several cursors have passed, and each may have read another history. One fingerprint for the
// highest offset would therefore not do.
type Fingerprints []Fingerprint

// NextID returns the ID of a new fingerprint. now is the time in milliseconds.
func (all Fingerprints) NextID(now int64) int64 {
	if len(all) == 0 {
		return now
	}
	return max(now, all[len(all)-1].ID+1)
}

// Displaces reports whether all has too many fingerprints that are newer than id to remember that one.
func (all Fingerprints) Displaces(id int64) bool {
	return len(all) >= maxFingerprints && id < all[len(all)-maxFingerprints].ID
}

// Merge returns the fingerprints to remember of those in all or more.
func (all Fingerprints) Merge(more Fingerprints) Fingerprints {
	if len(more) == 0 || slices.Equal(all, more) {
		return all
	}
	all = slices.Clone(all)
	for _, f := range more {
		at, found := slices.BinarySearchFunc(all, f.ID, func(known Fingerprint, id int64) int { return cmp.Compare(known.ID, id) })
		if !found {
			all = slices.Insert(all, at, f)
		} else if all[at].compare(f) < 0 {
			all[at] = f
		}
	}
	// After a jump, later runs may have passed no entry as high as the position's last.
	furthest := slices.MaxFunc(all, func(a, b Fingerprint) int {
		return cmp.Or(cmp.Compare(a.Last.Offset, b.Last.Offset), cmp.Compare(a.ID, b.ID))
	})
	latest := all[max(len(all)-maxFingerprints, 0):]
	if latest.Displaces(furthest.ID) {
		return append(Fingerprints{furthest}, latest...)
	}
	return latest
}
