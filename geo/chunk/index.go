package chunk

import (
	"iter"
	"math"
	"slices"
	"strings"

	"geomq/geo"
)

// MaxIndexSpan limits the distance between the first and the last entry of an Index.
const MaxIndexSpan = math.MaxUint32

// Index lists the offsets of each subject in some chunks. It exists only in memory, and is immutable.
//
// A query compares its filter with a signature of each distinct subject, which takes about a nanosecond whatever the wildcards are.
// It reads only the subjects whose signatures match.
type Index struct {
	first      geo.Offset // of the first entry
	signatures []uint64
	// ends has one element more than there are subjects. The name and the offsets of subject i are between ends[i] and ends[i+1].
	ends    []indexEnd
	names   string
	offsets []uint32 // relative to first, and ascending for each subject
}

type indexEnd struct{ name, offsets uint32 }

// signatureTokens is the number of leading tokens of which a signature has one byte each.
const signatureTokens = 8

// signatureByte returns the part of a signature that stands for a token, and the mask of that part. Both are 0 for a later token.
func signatureByte(position int, token string) (value, mask uint64) {
	if position >= signatureTokens {
		return 0, 0
	}
	mask = 0xff << (8 * position)
	return tokenKey(position, token) & mask, mask
}

func signatureOf(subject string) (signature uint64) {
	position := 0
	for token := range strings.SplitSeq(subject, ".") {
		value, _ := signatureByte(position, token)
		signature |= value
		position++
	}
	return signature
}

// IndexBuilder builds an Index. The zero value is empty.
type IndexBuilder struct {
	first    geo.Offset
	numbers  map[string]uint32 // of the subjects
	subjects []string
	counts   []uint32 // of each subject's entries
	entries  []indexEntry
}

type indexEntry struct{ subject, offset uint32 }

// Add adds the entries of a chunk, which must follow those of the previous one.
func (b *IndexBuilder) Add(c *Chunk) {
	if b.numbers == nil && c.Len() > 0 {
		b.first = c.Offset(0)
		b.numbers = map[string]uint32{}
	}
	for i := range c.Len() {
		subject := c.Subject(i)
		number, known := b.numbers[subject]
		if !known {
			number = uint32(len(b.subjects))
			b.numbers[subject] = number
			b.subjects = append(b.subjects, subject)
			b.counts = append(b.counts, 0)
		}
		b.counts[number]++
		b.entries = append(b.entries, indexEntry{number, uint32(c.Offset(i) - b.first)})
	}
}

// Index returns the Index of the chunks that were added.
func (b *IndexBuilder) Index() *Index {
	x := &Index{
		first:      b.first,
		signatures: make([]uint64, len(b.subjects)),
		ends:       make([]indexEnd, len(b.subjects)+1),
		names:      strings.Clone(strings.Join(b.subjects, "")), // a sole subject would retain its chunk's
		offsets:    make([]uint32, len(b.entries)),
	}
	next := make([]uint32, len(b.subjects)) // where the next offset of each subject belongs
	for i, subject := range b.subjects {
		start := x.ends[i]
		next[i] = start.offsets
		x.signatures[i] = signatureOf(subject)
		x.ends[i+1] = indexEnd{start.name + uint32(len(subject)), start.offsets + b.counts[i]}
	}
	for _, e := range b.entries {
		x.offsets[next[e.subject]] = e.offset
		next[e.subject]++
	}
	return x
}

// Memory returns the number of bytes that x occupies.
func (x *Index) Memory() int {
	const fixed = 128
	return fixed + 8*len(x.signatures) + 8*len(x.ends) + len(x.names) + 4*len(x.offsets)
}

// Count returns the number of entries in r that match f, and are not hidden.
func (x *Index) Count(f *Filter, r geo.Range, hidden geo.Ranges) (n uint64) {
	for offsets := range x.matching(f, r) {
		n += uint64(len(offsets))
		if len(hidden) == 0 {
			continue
		}
		for _, offset := range offsets {
			n -= bit(hidden.Contains(x.first + geo.Offset(offset)))
		}
	}
	return n
}

// Find returns the offsets of the entries that Count includes. It returns false if more than limit match, hidden or not.
func (x *Index) Find(f *Filter, r geo.Range, hidden geo.Ranges, limit int) (geo.Ranges, bool) {
	var found []geo.Offset
	for offsets := range x.matching(f, r) {
		if len(found)+len(offsets) > limit {
			return nil, false
		}
		for _, offset := range offsets {
			found = append(found, x.first+geo.Offset(offset))
		}
	}
	slices.Sort(found)
	return geo.RangesOf(slices.DeleteFunc(found, hidden.Contains)), true
}

// matching yields the offsets in r of each subject that matches f.
func (x *Index) matching(f *Filter, r geo.Range) iter.Seq[[]uint32] {
	return func(yield func([]uint32) bool) {
		for i, signature := range x.signatures {
			if !f.mayMatch(signature) {
				continue
			}
			start, end := x.ends[i], x.ends[i+1]
			if !f.Matches(x.names[start.name:end.name]) {
				continue
			}
			offsets := x.offsets[start.offsets:end.offsets]
			if !yield(offsets[x.countThrough(offsets, r.First-1):x.countThrough(offsets, r.Last)]) {
				return
			}
		}
	}
}

// countThrough returns how many of some ascending offsets are at most last.
func (x *Index) countThrough(offsets []uint32, last geo.Offset) int {
	switch {
	case last < x.first:
		return 0
	case last-x.first >= MaxIndexSpan:
		return len(offsets)
	}
	n, _ := slices.BinarySearch(offsets, uint32(last-x.first)+1)
	return n
}
