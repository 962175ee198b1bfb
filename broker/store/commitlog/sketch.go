package commitlog

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"geomq/geo/chunk"
	"geomq/geo/varint"
)

// sketch estimates a number of distinct subjects from their smallest hashes, which it has in ascending order. It is immutable.
// Below sketchSize the number is exact, and above it the standard error is 18 %.
type sketch []uint32

const sketchSize = 32

func (s sketch) withSubject(subject []byte) sketch { return s.with(uint32(xxhash.Sum64(subject))) }

func (s sketch) withSubjects(c *chunk.Chunk) sketch {
	for i := range c.Len() {
		s = s.with(uint32(xxhash.Sum64String(c.Subject(i))))
	}
	return s
}

func (s sketch) with(hash uint32) sketch {
	if len(s) == sketchSize && hash >= s[sketchSize-1] {
		return s
	}
	i, found := slices.BinarySearch(s, hash)
	if found {
		return s
	}
	return slices.Concat(s[:i], sketch{hash}, s[i:min(len(s), sketchSize-1)])
}

func (s sketch) union(other sketch) sketch {
	if len(s) == 0 {
		return other
	}
	for _, hash := range other {
		s = s.with(hash)
	}
	return s
}

func (s sketch) estimate() int64 {
	if len(s) < sketchSize {
		return int64(len(s))
	}
	return max(sketchSize, (sketchSize-1)*math.MaxUint32/int64(s[sketchSize-1]))
}

// append appends the number of hashes, and the differences between them.
func (s sketch) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	var previous uint32
	for _, hash := range s {
		b = binary.AppendUvarint(b, uint64(hash-previous))
		previous = hash
	}
	return b
}

func readSketch(r *varint.Reader) sketch {
	s := make(sketch, r.UpTo(sketchSize))
	var hash int64
	for i := range s {
		step := r.UpTo(math.MaxUint32 - hash)
		r.Require(step > 0 || i == 0)
		hash += step
		s[i] = uint32(hash)
	}
	return s
}
