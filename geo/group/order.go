package group

import (
	"cmp"
	"slices"

	"geomq/geo"
)

// Strict order is that of offsets: a queue has one entry under way, and whoever has one key publishes into
// one queue. When a region is lost its producers go on in the log of another one. So its own log is finished first
// as far as it is there, then what that one took meanwhile, and then what they publish at home again.

// Ahead is what goes before a part whose work has come home, but for its entries up to From: all that the
// region that did it had taken itself by then, through an offset of its own log.
type Ahead struct {
	Origin  geo.Region `json:"origin"`
	Through geo.Offset `json:"through"`
	From    geo.Offset `json:"from"`
}

// covers tells whether a merge with b would change nothing.
func (a *Ahead) covers(b *Ahead) bool {
	return b == nil || a != nil && cmp.Or(cmp.Compare(a.Through, b.Through), cmp.Compare(a.From, b.From), cmp.Compare(a.Origin, b.Origin)) >= 0
}

func (a *Ahead) merge(b *Ahead) *Ahead {
	if a.covers(b) {
		return a
	}
	return b
}

// Line is one origin's part of a queue, as a region sees it.
type Line struct {
	Origin, StandIn geo.Region
	Progress        Progress
	// Last is the newest entry for the group that this region has, End where its copy ends.
	Last, End geo.Offset
}

// Lines are those of all origins.
type Lines []Line

// AtHome tells whether nobody waits, whatever the lines hold: no region is lost, and all is done that went
// ahead of those that were.
func (l Lines) AtHome() bool {
	done := map[geo.Region]geo.Offset{}
	for _, line := range l {
		done[line.Origin] = line.Progress.Done.Floor()
	}
	return !slices.ContainsFunc(l, func(line Line) bool {
		a := line.Progress.Ahead
		return line.StandIn != line.Origin || a != nil && (done[a.Origin] < a.Through || done[line.Origin] < a.From)
	})
}

// First names the origin whose line a group of strict order has to finish before it goes on with that of
// origin; nothing if it may go on. Of lines that wait for each other, as when a region is lost again before
// all was finished, one always may.
func (l Lines) First(origin geo.Region) geo.Region {
	self := slices.IndexFunc(l, func(line Line) bool { return line.Origin == origin })
	if self < 0 {
		return ""
	}
	for i := range l {
		if l.waits(self, i) && !l.leads(self, i) {
			return l[i].Origin
		}
	}
	return ""
}

// waits tells whether line i is to go on behind line j.
func (l Lines) waits(i, j int) bool { return l.waitsAtHome(i, j) || l.waitsAsHeir(i, j) }

// waitsAsHeir is for the line of who does a lost region's work, or did it and left some.
func (l Lines) waitsAsHeir(i, j int) bool {
	lost, through := &l[j], l[j].Last
	if a := lost.Progress.Ahead; lost.StandIn == lost.Origin && a != nil && a.Origin == l[i].Origin {
		through = min(through, a.From)
	} else if lost.StandIn != l[i].Origin {
		return false
	}
	return i != j && lost.Progress.Done.Floor() < through
}

// waitsAtHome is for the line of who was lost.
func (l Lines) waitsAtHome(i, j int) bool {
	a, other := l[i].Progress.Ahead, &l[j]
	if i == j || a == nil || a.Origin != other.Origin || l[i].Progress.Done.Floor() < min(a.From, l[i].Last) {
		return false
	}
	through := a.Through
	if other.End >= through || other.StandIn != other.Origin { // else the rest is still to come
		through = min(through, other.Last) // what was behind it is gone
	}
	return other.Progress.Done.Floor() < through
}

// leads tells whether line i goes on although it waits for j: they are in a circle, and of that it is
// the first. Who only stands in comes before who is at home, as before the second loss.
func (l Lines) leads(i, j int) bool {
	if !l.reaches(j, i, nil) {
		return false
	}
	rank := func(k int) int {
		for other := range l {
			if l.waitsAtHome(k, other) && l.reaches(other, k, nil) {
				return 1
			}
		}
		return 0
	}
	for k := range l {
		circle := k != i && l.reaches(i, k, nil) && l.reaches(k, i, nil)
		if circle && cmp.Or(cmp.Compare(rank(k), rank(i)), cmp.Compare(l[k].Origin, l[i].Origin)) < 0 {
			return false
		}
	}
	return true
}

// reaches tells whether line i waits for j, or for one that does.
func (l Lines) reaches(i, j int, seen []int) bool {
	if slices.Contains(seen, i) {
		return false
	}
	seen = append(seen, i)
	for k := range l {
		if l.waits(i, k) && (k == j || l.reaches(k, j, seen)) {
			return true
		}
	}
	return false
}
