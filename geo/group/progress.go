package group

import (
	"cmp"
	"slices"

	"geomq/geo"
)

// Turn is the assignment of a part to a region. The higher number wins.
type Turn struct {
	Number uint64     `json:"number"`
	Region geo.Region `json:"region"`
}

// Compare orders assignments.
func (t Turn) Compare(u Turn) int {
	return cmp.Or(cmp.Compare(t.Number, u.Number), cmp.Compare(t.Region, u.Region))
}

// Next returns the assignment to region that follows t.
func (t Turn) Next(region geo.Region) Turn { return Turn{Number: t.Number + 1, Region: region} }

// Progress is a group's replicated state for one part.
type Progress struct {
	// Life is the incarnation of its Start.
	Life uint64   `json:"life"`
	Turn Turn     `json:"turn"`
	Done Position `json:"done"`
	// Fingerprints identify the history of the log to which Done belongs. A node of 0.5.0 adds none.
	Fingerprints Fingerprints `json:"fingerprints,omitempty"`
	// Seek is zero unless the Start has a Since. Use Began to read it.
	Seek Seek `json:"seek,omitzero"`
	// Repeats counts the offsets in Done that were skipped because the group had completed the same message in another
	// origin's log.
	Repeats uint64 `json:"repeats,omitempty"`
	// Interim is nil unless the assigned region was declared down. Twice counts the offsets that both it and another
	// region processed.
	Interim *Interim `json:"interim,omitempty"`
	Twice   uint64   `json:"twice,omitempty"`
	// Failovers is used only by ordered groups. So is Ahead, which belongs to the assignment.
	Failovers Failovers `json:"failovers,omitempty"`
	Ahead     *Ahead    `json:"ahead,omitempty"`
	// Carried belongs to the assignment. It is nil unless the previous region handed over pending messages.
	Carried *Carried `json:"carried,omitempty"`
	// Expiry is that of the latest assignment: a region that missed a failover may have counted messages that were
	// processed elsewhere.
	Expiry Expiry `json:"expiry,omitzero"`
}

// Begin returns the initial Progress of a part, assigned to first.
func Begin(s Start, first geo.Region) Progress {
	return Progress{Life: s.Life, Turn: Turn{Region: first}, Done: UpTo(s.Floor), Seek: Seek{Since: s.Since}}
}

// Merge combines the state of two regions. It is commutative and idempotent.
func (p Progress) Merge(q Progress) Progress {
	switch {
	case p.Life > q.Life:
		return p
	case p.Life < q.Life:
		return q
	}
	if !p.Done.Covers(q.Done) {
		p.Done = p.Done.Union(q.Done)
	}
	switch p.Turn.Compare(q.Turn) {
	case -1:
		p.Turn = q.Turn
		p.Interim = q.Interim
		p.Ahead = q.Ahead
		p.Expiry = q.Expiry
		p.Carried = q.Carried
	case 0:
		p.Interim, p.Ahead = p.Interim.merge(q.Interim), p.Ahead.merge(q.Ahead)
		if !p.Carried.knows(q.Carried) {
			p.Carried = q.Carried
		}
		if p.Expiry.compare(q.Expiry) < 0 {
			p.Expiry = q.Expiry
		}
	}
	p.Fingerprints = p.Fingerprints.Merge(q.Fingerprints)
	p.Seek = p.Seek.merge(q.Seek)
	p.Failovers = p.Failovers.merge(q.Failovers)
	p.Repeats, p.Twice = max(p.Repeats, q.Repeats), max(p.Twice, q.Twice)
	return p
}

// Knows reports whether merging q would change nothing.
func (p Progress) Knows(q Progress) bool {
	if p.Life != q.Life {
		return p.Life > q.Life
	}
	if p.Seek.merge(q.Seek) != p.Seek || !slices.Equal(p.Failovers.merge(q.Failovers), p.Failovers) {
		return false
	}
	if !slices.Equal(p.Fingerprints.Merge(q.Fingerprints), p.Fingerprints) {
		return false
	}
	switch turn := p.Turn.Compare(q.Turn); {
	case turn < 0:
		return false
	case turn == 0:
		// These fields belong to the assignment, so Merge ignores those of an earlier one.
		if !p.Carried.knows(q.Carried) || !p.Interim.knows(q.Interim) || !p.Ahead.covers(q.Ahead) || p.Expiry.compare(q.Expiry) < 0 {
			return false
		}
	}
	return p.Repeats >= q.Repeats && p.Twice >= q.Twice && p.Done.Covers(q.Done)
}
