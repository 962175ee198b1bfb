package mirror

import (
	"math/bits"

	"geomq/geo"
)

// Offsets is a set of individual offsets, such as those named by deletions. It uses 128 bytes per non-empty block. The
// zero value is empty; copies share their contents.
type Offsets struct{ blocks map[geo.Block]*blockBits }

type blockBits [geo.BlockSize / 64]uint64

func (s *Offsets) add(o geo.Offset) {
	if s.blocks == nil {
		s.blocks = make(map[geo.Block]*blockBits)
	}
	block := geo.BlockOf(o)
	if s.blocks[block] == nil {
		s.blocks[block] = new(blockBits)
	}
	at := uint64(o-1) % geo.BlockSize
	s.blocks[block][at/64] |= 1 << (at % 64)
}

// has reports whether o, which must not be 0, is in the set.
func (s Offsets) has(o geo.Offset) bool {
	b := s.blocks[geo.BlockOf(o)]
	at := uint64(o-1) % geo.BlockSize
	return b != nil && b[at/64]&(1<<(at%64)) != 0
}

// run returns the longest prefix of within that is in the set, which may be empty.
func (s Offsets) run(within geo.Range) geo.Range {
	r := geo.Range{First: within.First, Last: within.First - 1}
	for r.Last < within.Last && s.has(r.Last+1) {
		r.Last++
	}
	return r
}

// in returns the offsets of the set that lie in r. It visits every block of r.
func (s Offsets) in(r geo.Range) geo.Ranges {
	var found geo.Ranges
	for o := r.First; o <= r.Last; o++ {
		if s.blocks[geo.BlockOf(o)] == nil {
			if o = geo.BlockOf(o).Range().Last; o == r.Last || o+1 == 0 {
				break
			}
			continue
		}
		if run := s.run(geo.Range{First: o, Last: r.Last}); run.Len() > 0 {
			found, o = append(found, run), run.Last
		}
	}
	return found
}

// count returns how many offsets of the set lie in r.
func (s Offsets) count(r geo.Range) (n uint64) {
	for block, b := range s.blocks {
		span := block.Range()
		if shared := span.Intersect(r); shared.Len() == 0 {
			continue
		} else if shared != span {
			n += s.in(shared).Len()
			continue
		}
		for _, word := range b {
			n += uint64(bits.OnesCount64(word))
		}
	}
	return n
}
