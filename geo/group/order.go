package group

import (
	"cmp"
	"slices"

	"geomq/geo"
)

// Strict ordering follows offsets: a queue has one message in flight, or a Window that its member keeps in order, and a
// key always maps to one queue. When a region fails, its producers continue in the failover region's log. The order is
// therefore the failed region's log, as far as it was replicated, then the messages that the failover region accepted
// meanwhile, and then those published after failback.

// Ahead is the ordering constraint of a part after failback: its messages after From must wait until the log of Origin,
// the failover region, is processed through the offset Through. Positions that earlier releases stored have it
// instead of Failovers.
type Ahead struct {
	Origin  geo.Region `json:"origin"`
	Through geo.Offset `json:"through"`
	From    geo.Offset `json:"from"`
}

// covers reports whether merging b would change nothing.
func (a *Ahead) covers(b *Ahead) bool {
	if a == nil || b == nil {
		return b == nil
	}
	return cmp.Or(cmp.Compare(a.Through, b.Through), cmp.Compare(a.From, b.From), cmp.Compare(a.Origin, b.Origin)) >= 0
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
	// Term is that of the latest decision about Origin.
	Term uint64
	// Draining is set while Origin's producers move to a failover region that has not been decided yet. Growing is set
	// while their last messages may still arrive.
	Draining, Growing bool
	Progress          Progress
	// Last is the newest local message for the group, and End the end of the local copy.
	Last, End geo.Offset
}

func (line *Line) away() bool { return line.StandIn != line.Origin }

func (line *Line) done() geo.Offset { return line.Progress.Done.Floor() }

// failovers returns the line's failovers, including one that an earlier release has recorded.
func (line *Line) failovers() Failovers {
	a := line.Progress.Ahead
	derived := func(f Failover) bool { return f.StandIn == a.Origin && f.From >= a.From }
	if a == nil || slices.ContainsFunc(line.Progress.Failovers, derived) {
		return line.Progress.Failovers
	}
	return append(slices.Clone(line.Progress.Failovers), Failover{StandIn: a.Origin, From: a.From, Through: a.Through, Ended: true})
}

// finished reports whether the line is processed through an offset, as far as its messages still exist.
func (line *Line) finished(through geo.Offset) bool {
	if line.End >= through || line.away() { // otherwise the rest has not been replicated yet
		through = min(through, line.Last) // later messages are lost
	}
	return line.done() >= through
}

// Lines holds the Line of every origin.
type Lines []Line

// Of returns an origin's line, or nil.
func (l Lines) Of(origin geo.Region) *Line {
	for i := range l {
		if l[i].Origin == origin {
			return &l[i]
		}
	}
	return nil
}

// AtHome reports whether no line can be blocked: no region is failed over, and all constraints from earlier failovers
// are satisfied. It does not use Last and End.
func (l Lines) AtHome() bool {
	for _, line := range l {
		if line.away() || line.Draining {
			return false
		}
		for _, f := range line.failovers() {
			standIn := l.Of(f.StandIn)
			unfinished := standIn != nil && (standIn.done() < f.Through || line.done() < f.From)
			if !f.Ended || unfinished {
				return false
			}
		}
	}
	return true
}

// Limit returns the offset after which an origin's line will have to wait for another, or 0 if there is none.
func (l Lines) Limit(origin geo.Region) geo.Offset {
	later := slices.Clone(l)
	line := later.Of(origin)
	if line == nil {
		return 0
	}
	var boundaries []geo.Offset
	for _, other := range l {
		for _, f := range other.failovers() {
			switch origin {
			case other.Origin:
				boundaries = append(boundaries, f.From)
			case f.StandIn:
				boundaries = append(boundaries, f.Through)
			}
		}
	}
	slices.Sort(boundaries)
	for _, boundary := range boundaries {
		if boundary <= line.done() {
			continue
		}
		line.Progress.Done = UpTo(boundary)
		if later.First(origin) != "" {
			return boundary
		}
	}
	return 0
}

// First returns the origin whose line an ordered group must finish before it continues with origin, or "" if it may
// continue. If lines wait for each other in a cycle, as after repeated failovers, one of them may always continue.
func (l Lines) First(origin geo.Region) geo.Region {
	self := slices.IndexFunc(l, func(line Line) bool { return line.Origin == origin })
	if self < 0 {
		return ""
	}
	line := &l[self]
	for _, f := range line.Progress.Failovers {
		// The end of the failover is not known yet. That does not depend on any line's progress.
		if !f.Ended && !line.away() && line.done() >= min(f.From, line.Last) {
			return f.StandIn
		}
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
// failover. While j is draining, any region may be its failover region.
func (l Lines) waitsAsFailover(i, j int) bool {
	if i == j {
		return false
	}
	standIn, lost := &l[i], &l[j]
	leaving := lost.StandIn == standIn.Origin || lost.Draining
	for _, f := range lost.failovers() {
		switch {
		case f.StandIn != standIn.Origin:
		case !f.Ended && leaving: // it is the current failover
		case lost.done() < min(f.From, lost.Last):
			return true
		case !f.Ended || !standIn.finished(f.Through): // i's next message precedes any later failover
			return false
		}
	}
	return leaving && (lost.Growing || lost.done() < lost.Last)
}

// waitsAfterFailback reports whether i has failed back, and must wait for the messages that j accepted meanwhile.
func (l Lines) waitsAfterFailback(i, j int) bool {
	line, standIn := &l[i], &l[j]
	for _, f := range line.failovers() {
		if i == j || f.StandIn != standIn.Origin || line.done() < min(f.From, line.Last) {
			continue
		}
		if f.Ended && !standIn.finished(f.Through) {
			return true
		}
	}
	return false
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
