package group

import (
	"cmp"

	"geomq/geo"
)

// Turn says which region works on a part. Of two the one with the higher number
// counts.
type Turn struct {
	Number uint64     `json:"number"`
	Region geo.Region `json:"region"`
}

// Compare orders turns.
func (t Turn) Compare(u Turn) int {
	return cmp.Or(cmp.Compare(t.Number, u.Number), cmp.Compare(t.Region, u.Region))
}

// Next is the turn of region behind t.
func (t Turn) Next(region geo.Region) Turn { return Turn{Number: t.Number + 1, Region: region} }

// Progress is what is known of a group's work on one part.
type Progress struct {
	// Life is that of the Start it began with.
	Life uint64   `json:"life"`
	Turn Turn     `json:"turn"`
	Done Position `json:"done"`
	// Repeats is how many offsets of Done nobody has worked on here, since the group had
	// finished the same message in the log of another origin.
	Repeats uint64 `json:"repeats,omitempty"`
	// Interim is nil where no region was given up. Twice is how many offsets were worked on
	// by one that was and by others, too.
	Interim *Interim `json:"interim,omitempty"`
	Twice   uint64   `json:"twice,omitempty"`
	// Ahead goes with the turn, where the group has strict order.
	Ahead *Ahead `json:"ahead,omitempty"`
	// Expiry is that of the latest turn: a region that missed a failover may have counted messages
	// that were processed elsewhere.
	Expiry Expiry `json:"expiry,omitzero"`
}

// Begin is the Progress of a part on which nobody has worked: the first turn is that
// of its first region.
func Begin(s Start, first geo.Region) Progress {
	return Progress{Life: s.Life, Turn: Turn{Region: first}, Done: UpTo(s.Floor)}
}

// Merge joins what two regions know. The order doesn't matter, nor how often it is
// done.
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
		p.Turn, p.Interim, p.Ahead, p.Expiry = q.Turn, q.Interim, q.Ahead, q.Expiry
	case 0:
		p.Interim, p.Ahead = p.Interim.merge(q.Interim), p.Ahead.merge(q.Ahead)
		if p.Expiry.compare(q.Expiry) < 0 {
			p.Expiry = q.Expiry
		}
	}
	p.Repeats, p.Twice = max(p.Repeats, q.Repeats), max(p.Twice, q.Twice)
	return p
}

// Knows tells whether a Merge with q would change nothing.
func (p Progress) Knows(q Progress) bool {
	if p.Life != q.Life {
		return p.Life > q.Life
	}
	turn := p.Turn.Compare(q.Turn)
	return (turn > 0 || turn == 0 && p.Interim.knows(q.Interim) && p.Ahead.covers(q.Ahead) && p.Expiry.compare(q.Expiry) >= 0) &&
		p.Repeats >= q.Repeats && p.Twice >= q.Twice && p.Done.Covers(q.Done)
}
