package chunk

import (
	"slices"

	"github.com/cespare/xxhash/v2"
)

// bloom is a Bloom filter of the subjects that a summary counts by prefix. It has a key for each of them, and one for each of their
// tokens after the prefix, so that it also serves topics with wildcards. Bit i is bit i%8 of byte i/8.
type bloom []byte

// With one byte per key, 2 % of the absent keys appear to be present. A topic without wildcards has at least two keys.
const (
	bloomProbes   = 5
	maxBloomBytes = 4 << 10
)

func subjectKey(subject string) uint64 { return xxhash.Sum64String(subject) }

func tokenKey(position int, token string) uint64 {
	const goldenRatio = 0x9e3779b97f4a7c15
	return xxhash.Sum64String(token) + uint64(position+1)*goldenRatio
}

// newBloom modifies keys.
func newBloom(keys []uint64) bloom {
	slices.Sort(keys)
	keys = slices.Compact(keys)
	b := make(bloom, min(len(keys), maxBloomBytes))
	for _, key := range keys {
		for probe := range uint32(bloomProbes) {
			i := b.bit(key, probe)
			b[i/8] |= 1 << (i % 8)
		}
	}
	return b
}

// excludes reports whether it is certain that key was not added. An empty filter excludes nothing.
func (b bloom) excludes(key uint64) bool {
	if len(b) == 0 {
		return false
	}
	for probe := range uint32(bloomProbes) {
		i := b.bit(key, probe)
		if b[i/8]&(1<<(i%8)) == 0 {
			return true
		}
	}
	return false
}

// bit derives the probes from the two halves of a key, and scales them to the filter's size.
func (b bloom) bit(key uint64, probe uint32) uint64 {
	hash := uint32(key) + probe*uint32(key>>32)
	return uint64(hash) * uint64(8*len(b)) >> 32
}
