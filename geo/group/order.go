package group

import (
	"cmp"
	"slices"

	"geomq/geo"
)

// Strict ordering follows offsets: a queue has one message in flight, and a key always maps to one queue. When a region
// fails, its producers continue in the failover region's log. The order is therefore the failed region's log, as far as
// it was replicated, then the messages that the failover region accepted meanwhile, and then those published after
// failback.

// Ahead is the ordering constraint of a part after failback: its messages after From must wait until the log of Origin,
// the failover region, is processed through the offset Through.
type Ahead struct {
	Origin  geo.Region `json:"origin"`
	Through geo.Offset `json:"through"`
	From    geo.Offset `json:"from"`
}

// covers reports whether merging b would change nothing.
func (a *Ahead) covers(b *Ahead) bool {
	return b == nil || a != nil && cmp.Or(cmp.Compare(a.Through, b.Through), cmp.Compare(a.From, b.From), cmp.Compare(a.Origin, b.Origin)) >= 0
}

func (a *Ahead) merge(b *Ahead) *Ahead {
	if a.covers(b) {
		return a
	}
	return b
}

// Line is one origin's part of a queue, as seen by a region.
type Line struct {
	Origin, StandIn geo.Region
	Progress        Progress
	// Last is the newest local message for the group, and End the end of the local copy.
	Last, End geo.Offset
}

// Lines holds the Line of every origin.
type Lines []Line

// AtHome reports whether no line can be blocked: no region is failed over, and all constraints from earlier failovers
// are satisfied.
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

// First returns the origin whose line an ordered group must finish before it continues with origin, or "" if it may
// continue. If lines wait for each other in a cycle, as after repeated failovers, one of them may always continue.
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

// waits reports whether line i must wait for line j.
func (l Lines) waits(i, j int) bool { return l.waitsAfterFailback(i, j) || l.waitsAsFailover(i, j) }

// waitsAsFailover reports whether i is or was the failover region of j, and j has unprocessed messages from before the
// failover.
func (l Lines) waitsAsFailover(i, j int) bool {
	lost, through := &l[j], l[j].Last
	if a := lost.Progress.Ahead; lost.StandIn == lost.Origin && a != nil && a.Origin == l[i].Origin {
		through = min(through, a.From)
	} else if lost.StandIn != l[i].Origin {
		return false
	}
	return i != j && lost.Progress.Done.Floor() < through
}

// waitsAfterFailback reports whether i has failed back, and must wait for the messages that j accepted meanwhile.
func (l Lines) waitsAfterFailback(i, j int) bool {
	a, other := l[i].Progress.Ahead, &l[j]
	if i == j || a == nil || a.Origin != other.Origin || l[i].Progress.Done.Floor() < min(a.From, l[i].Last) {
		return false
	}
	through := a.Through
	if other.End >= through || other.StandIn != other.Origin { // otherwise the rest has not been replicated yet
		through = min(through, other.Last) // later messages are lost
	}
	return other.Progress.Done.Floor() < through
}

// leads reports whether line i may continue although it waits for j, because it is first in their cycle. Lines that
// wait only as a failover region come before those that have failed back, as they did before the second failure.
func (l Lines) leads(i, j int) bool {
	if !l.reaches(j, i, nil) {
		return false
	}
	rank := func(k int) int {
		for other := range l {
			if l.waitsAfterFailback(k, other) && l.reaches(other, k, nil) {
				return 1
			}
		}
		return 0
	}
	for k := range l {
		inCycle := k != i && l.reaches(i, k, nil) && l.reaches(k, i, nil)
		if inCycle && cmp.Or(cmp.Compare(rank(k), rank(i)), cmp.Compare(l[k].Origin, l[i].Origin)) < 0 {
			return false
		}
	}
	return true
}

// reaches reports whether line i waits for j, directly or transitively.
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
