package group

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"

	"geomq/geo"
)

// Position is the set of offsets of one CommitLog that a group has completed, as ascending ranges that neither overlap
// nor touch.
type Position geo.Ranges

// UpTo returns the position that contains all offsets through floor.
func UpTo(floor geo.Offset) Position {
	if floor == 0 {
		return nil
	}
	return Position{{First: 1, Last: floor}}
}

// Except returns all offsets through last, except those in open, which must be ascending.
func Except(last geo.Offset, open []geo.Offset) Position {
	var p Position
	next := geo.Offset(1)
	for _, o := range open {
		if o > last {
			break
		}
		if o > next {
			p = append(p, geo.Range{First: next, Last: o - 1})
		}
		next = max(next, o+1)
	}
	if next <= last {
		p = append(p, geo.Range{First: next, Last: last})
	}
	return p
}

// Floor returns the committed offset: all offsets through it are complete.
func (p Position) Floor() geo.Offset {
	if len(p) == 0 || p[0].First != 1 {
		return 0
	}
	return p[0].Last
}

// Last returns the highest offset in p, or 0 if p is empty.
func (p Position) Last() geo.Offset {
	if len(p) == 0 {
		return 0
	}
	return p[len(p)-1].Last
}

// Above returns the number of offsets in p beyond the committed offset.
func (p Position) Above() uint64 { return geo.Ranges(p).Len() - uint64(p.Floor()) }

// Contains reports whether o is in p.
func (p Position) Contains(o geo.Offset) bool { return geo.Ranges(p).Contains(o) }

// Union returns the offsets in p or q.
func (p Position) Union(q Position) Position {
	merged := make(Position, 0, max(len(p), len(q)))
	for len(p) > 0 || len(q) > 0 {
		// Swap the lists if necessary, so that p has the range that starts first.
		if len(p) == 0 || (len(q) > 0 && q[0].First < p[0].First) {
			p, q = q, p
		}
		next := p[0]
		p = p[1:]
		if at := len(merged) - 1; at >= 0 && next.First <= merged[at].Last+1 {
			merged[at].Last = max(merged[at].Last, next.Last)
			continue
		}
		merged = append(merged, next)
	}
	return merged
}

// Covers reports whether q is a subset of p.
func (p Position) Covers(q Position) bool {
	for _, r := range q {
		for len(p) > 0 && p[0].Last < r.First {
			p = p[1:]
		}
		if len(p) == 0 || r.First < p[0].First || r.Last > p[0].Last {
			return false
		}
	}
	return true
}

// Without returns the offsets in p but not in q.
func (p Position) Without(q Position) (left Position) {
	for _, r := range p {
		for len(q) > 0 && q[0].Last < r.First {
			q = q[1:]
		}
		for i := 0; i < len(q) && q[i].First <= r.Last; i++ {
			if q[i].First > r.First {
				left = append(left, geo.Range{First: r.First, Last: q[i].First - 1})
			}
			r.First = q[i].Last + 1
		}
		if r.First <= r.Last {
			left = append(left, r)
		}
	}
	return left
}

// Prefix returns the first n ranges of p.
func (p Position) Prefix(n int) Position { return slices.Clip(p[:min(len(p), n)]) }

// Within returns the offsets in p through end.
func (p Position) Within(end geo.Offset) Position {
	return Position(geo.Ranges(p).Intersect(geo.Range{First: 1, Last: end}))
}

// MarshalJSON encodes p as alternating run lengths of completed and pending offsets, starting at offset 1.
func (p Position) MarshalJSON() ([]byte, error) {
	runs, end := []uint64{}, geo.Offset(0)
	for i, r := range p {
		if i > 0 || r.First > 1 {
			if i == 0 {
				runs = append(runs, 0)
			}
			runs = append(runs, uint64(r.First-end)-1)
		}
		runs = append(runs, r.Len())
		end = r.Last
	}
	return json.Marshal(runs)
}

// UnmarshalJSON decodes the output of MarshalJSON. The error wraps ErrPosition.
func (p *Position) UnmarshalJSON(b []byte) error {
	var runs []uint64
	if err := json.Unmarshal(b, &runs); err != nil {
		return fmt.Errorf("%w: %w", ErrPosition, err)
	}
	var read Position
	end := uint64(0)
	for i, n := range runs {
		empty := n == 0 && i > 0 // only the first run may be empty
		if empty || n > math.MaxInt64-end {
			return fmt.Errorf("%w: run %d has %d offsets after %d", ErrPosition, i+1, n, end)
		}
		if i%2 == 0 && n > 0 {
			read = append(read, geo.Range{First: geo.Offset(end + 1), Last: geo.Offset(end + n)})
		}
		end += n
	}
	*p = read
	return nil
}
