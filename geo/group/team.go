package group

import (
	"slices"

	"geomq/geo"
	"geomq/geo/states"
)

// Team is who could work on a CommitLog, as Self sees it.
type Team struct {
	Self, Origin geo.Region
	// Regions hold the log.
	Regions []geo.Region
	// Holder is the region whose turn it is.
	Holder geo.Region
	// Members are the regions with members at work, or waiting for some.
	Members []geo.Region
	// Silent don't answer.
	Silent []geo.Region
	States states.Table
	// Sticky keeps the work at the Holder while no region has members, for applications that pull only now and then.
	Sticky bool
}

// Worker is the region that should work: the origin or who stands in for it, unless it
// has no members and another region has. Only the Holder goes by members, which others
// may know differently. gone tells that the Holder can't hand over: it was given up, or it was
// drained and stopped before it could.
func (t *Team) Worker() (worker geo.Region, gone bool) {
	first := t.first()
	state := t.States.Of(t.Holder).State
	gone = state == states.Down || state == states.Drained && slices.Contains(t.Silent, t.Holder)
	if t.Holder != t.Self || t.has(first) {
		return first, gone
	}
	if t.has(t.Self) && t.serves(t.Self) {
		return t.Self, gone
	}
	for _, r := range t.Regions {
		if t.has(r) && t.serves(r) {
			return r, gone
		}
	}
	if t.Sticky && t.serves(t.Self) {
		return t.Self, gone
	}
	return first, gone
}

// first does the origin's work. Where that is a region without the log, the first one
// that serves does it.
func (t *Team) first() geo.Region {
	first := t.States.Of(t.Origin).StandIn
	if slices.Contains(t.Regions, first) {
		return first
	}
	for _, r := range slices.Sorted(slices.Values(t.Regions)) {
		if t.serves(r) {
			return r
		}
	}
	return t.Origin
}

func (t *Team) has(r geo.Region) bool    { return slices.Contains(t.Members, r) }
func (t *Team) serves(r geo.Region) bool { return t.States.Of(r).StandIn == r }
