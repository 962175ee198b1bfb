package group

import (
	"cmp"
	"slices"

	"geomq/geo"
)

// maxFailovers is the number of failovers that a part remembers.
const maxFailovers = 4

// Failover records where a key's messages went while a part's origin was away. Their order is the part through From, then
// the log of StandIn through the offset Through, then the rest of the part. Every region that sees the origin away begins
// the record. The failover region ends it, wherever the part is assigned, because only it knows the end of its log.
type Failover struct {
	// Term is that of the decision that failed the origin over.
	Term    uint64     `json:"term"`
	StandIn geo.Region `json:"stand_in"`
	From    geo.Offset `json:"from,omitempty"`
	// Through is valid once Ended is set.
	Through geo.Offset `json:"through,omitempty"`
	Ended   bool       `json:"ended,omitempty"`
}

func (f Failover) compare(g Failover) int {
	return cmp.Or(cmp.Compare(f.Term, g.Term), cmp.Compare(f.StandIn, g.StandIn))
}

// Failovers lists the latest failovers of a part, oldest first. It is immutable.
type Failovers []Failover

func (all Failovers) merge(more Failovers) Failovers {
	if len(more) == 0 {
		return all
	}
	all = slices.Clone(all)
	for _, f := range more {
		at, found := slices.BinarySearchFunc(all, f, Failover.compare)
		if !found {
			all = slices.Insert(all, at, f)
		}
		known := &all[at]
		known.From = max(known.From, f.From)
		known.Through = max(known.Through, f.Through)
		known.Ended = known.Ended || f.Ended
	}
	return all[max(len(all)-maxFailovers, 0):]
}

// Failback is how far the producers of a line have come back to its origin.
type Failback int

const (
	// Returning means that some may still publish in the failover region.
	Returning Failback = iota
	// Returned means that they have had time to move.
	Returned
	// Overdue means that the failover region should have ended its record by now.
	Overdue
)

// FailingBack reports whether the line's origin serves again, and its latest failover has not ended. If so, resumed
// reports whether the line has a message from after the failback.
func (line *Line) FailingBack() (failingBack, resumed bool) {
	for _, f := range line.Progress.Failovers {
		if !f.Ended && !line.away() {
			failingBack = true
			resumed = line.Last > f.From
		}
	}
	return failingBack, resumed
}

// Observe returns the failovers of an origin's line, updated with what region self knows.
func (l Lines) Observe(origin, self geo.Region, producers Failback) Failovers {
	line := l.Of(origin)
	if line == nil {
		return nil
	}
	standsIn := line.away() && line.StandIn == self
	recorded := false
	var changes Failovers
	for _, f := range line.Progress.Failovers {
		if f.StandIn == line.StandIn && (!f.Ended || f.Term >= line.Term) {
			recorded = true
		}
		switch {
		case f.Ended:
			continue
		case f.StandIn == self && standsIn:
			f.From = line.Last // the replica may still grow
		case l.ends(line, f, self, producers):
			f.Ended = true
			if standIn := l.Of(f.StandIn); standIn != nil {
				f.Through = standIn.Last
			}
		}
		changes = append(changes, f)
	}
	if line.away() && !recorded && l.Of(line.StandIn) != nil {
		changes = append(changes, Failover{Term: line.Term, StandIn: line.StandIn, From: line.Last})
	}
	return line.Progress.Failovers.merge(changes)
}

// ends reports whether region self ends a failover of line. If the failover region does not, the assigned region does it
// from its replica, so that the line cannot wait forever.
func (l Lines) ends(line *Line, f Failover, self geo.Region, producers Failback) bool {
	if f.StandIn == self {
		return line.away() || line.Draining || producers >= Returned
	}
	standIn := l.Of(f.StandIn)
	gone := standIn == nil || standIn.away()
	late := !line.away() && producers == Overdue
	return line.Progress.Turn.Region == self && (gone || late)
}
