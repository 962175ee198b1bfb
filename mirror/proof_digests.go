package mirror

import (
	"slices"

	"geomq/geo"
	"geomq/geo/entry"
)

// BlockDigests collects the entry digests of one block. The zero value is ready for Begin.
type BlockDigests struct {
	block   geo.Block
	digests [geo.BlockSize]entry.Digest
	seen    [geo.BlockSize / 64]uint64
	lost    bool // a digest is unknown, because its entry is recorded as lost
}

// Begin resets d for block.
func (d *BlockDigests) Begin(block geo.Block) { *d = BlockDigests{block: block} }

// Set stores the digest of offset o, which must be in the block.
func (d *BlockDigests) Set(o geo.Offset, digest entry.Digest) {
	at := o - d.block.Range().First
	d.digests[at] = digest
	d.seen[at/64] |= 1 << (at % 64)
}

// At returns the digest of offset o, which must be in the block. ok is false if it has not been set.
func (d *BlockDigests) At(o geo.Offset) (digest entry.Digest, ok bool) {
	at := o - d.block.Range().First
	return d.digests[at], d.seen[at/64]&(1<<(at%64)) != 0
}

// unseen returns the offsets that have no digest and are not in absent, which must be sorted.
func (d *BlockDigests) unseen(absent []geo.Offset) (missing geo.Ranges) {
	for o, r := d.block.Range().First, d.block.Range(); o <= r.Last; o++ {
		for len(absent) > 0 && absent[0] < o {
			absent = absent[1:]
		}
		_, hasDigest := d.At(o)
		isAbsent := len(absent) > 0 && absent[0] == o
		if hasDigest || isAbsent {
			continue
		}
		if n := len(missing); n > 0 && missing[n-1].Last+1 == o {
			missing[n-1].Last = o
		} else {
			missing = append(missing, geo.Range{First: o, Last: o})
		}
	}
	return missing
}

// sum returns the block's digest. Offsets without a digest count as holes.
func (d *BlockDigests) sum() entry.Digest { return entry.Combine(d.digests[:]) }

// lastSealedOffset returns the last offset of the block that has an entry according to the seal, or 0.
func lastSealedOffset(seal geo.Seal) geo.Offset {
	r := seal.Block.Range()
	for o := r.Last; o >= r.First; o-- {
		if _, absent := slices.BinarySearch(seal.Absent, o); !absent {
			return o
		}
	}
	return 0
}
