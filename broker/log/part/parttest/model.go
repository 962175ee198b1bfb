// Package parttest tests implementations of part.Store. A [Model] is a part as a plain slice, with which a Store can be compared, and
// [Run] does that for a series of random parts.
package parttest

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"geomq/geo"
	"geomq/geo/entry"
)

// Model is what a Store should have. The zero value is an empty part.
type Model struct {
	// Trimmed is the offset before the extent, and Last its last offset.
	Trimmed, Last geo.Offset
	Entries       []entry.Entry
	// Damaged has the offsets that the Store knows to be corrupt.
	Damaged geo.Ranges
	Replica bool
}

// Extent returns the offsets that have not been trimmed.
func (m *Model) Extent() geo.Range { return geo.Range{First: m.Trimmed + 1, Last: m.Last} }

// Append adds the entries after Last.
func (m *Model) Append(entries []entry.Entry) {
	for _, e := range entries {
		if e.Offset > m.Last {
			m.Entries = append(m.Entries, e)
			m.Last = e.Offset
		}
	}
}

// Delete makes some offsets holes.
func (m *Model) Delete(offsets geo.Ranges) {
	m.Entries = slices.DeleteFunc(slices.Clone(m.Entries), func(e entry.Entry) bool { return offsets.Contains(e.Offset) })
	m.Damaged = geo.Minus(m.Damaged, offsets)
}

// Trim removes the offsets before first, which must be at least 1.
func (m *Model) Trim(first geo.Offset) {
	m.Trimmed = max(m.Trimmed, min(first-1, m.Last))
	m.Delete(geo.Ranges{{First: 0, Last: m.Trimmed}})
}

// In returns the entries in r.
func (m *Model) In(r geo.Range) []entry.Entry {
	return slices.DeleteFunc(slices.Clone(m.Entries), func(e entry.Entry) bool { return !r.Contains(e.Offset) })
}

// Holes returns the offsets of the extent without an entry, including the damaged ones.
func (m *Model) Holes() geo.Ranges { return geo.RangesOf(offsetsOf(m.Entries)).Without(m.Extent()) }

func (m *Model) matching(topics geo.Topics, r geo.Range) []entry.Entry {
	return slices.DeleteFunc(m.In(r), func(e entry.Entry) bool { return len(topics) > 0 && !topics.Matches(string(e.Subject)) })
}

func offsetsOf(entries []entry.Entry) (offsets []geo.Offset) {
	for _, e := range entries {
		offsets = append(offsets, e.Offset)
	}
	return offsets
}

// RandomOffset returns an offset near an entry or an end of the extent. It may be 0, or outside the extent.
func (m *Model) RandomOffset(random *rand.Rand) geo.Offset {
	near := m.Last
	switch n := random.IntN(8); {
	case n == 0:
		near = m.Trimmed
	case n == 1 && len(m.Damaged) > 0:
		near = m.Damaged[random.IntN(len(m.Damaged))].First
	case n > 2 && len(m.Entries) > 0:
		near = m.Entries[random.IntN(len(m.Entries))].Offset
	}
	return max(near+random.N[geo.Offset](5), 2) - 2
}

// RandomRange returns a range between two results of RandomOffset, or a short one. It does not include 0.
func (m *Model) RandomRange(random *rand.Rand) geo.Range {
	one := max(m.RandomOffset(random), 1)
	other := one + random.N[geo.Offset](3)
	if random.IntN(2) == 0 {
		other = max(m.RandomOffset(random), 1)
	}
	return geo.Range{First: min(one, other), Last: max(one, other)}
}

// RandomEntry returns an entry with a subject of up to four tokens, the last of which is one of variety numbers. Its times grow with
// its offset.
func RandomEntry(random *rand.Rand, offset geo.Offset, variety int) entry.Entry {
	subject := "t"
	for range random.IntN(3) {
		subject += "." + string(rune('a'+random.IntN(2)))
	}
	if random.IntN(8) > 0 {
		subject += fmt.Sprint(".", random.IntN(variety))
	}
	e := entry.Entry{Offset: offset, Subject: []byte(subject), Body: []byte{}}
	e.Time = 1_700_000_000e9 + int64(offset)*1000 + random.Int64N(500)
	e.Kept = e.Time
	for range random.IntN(4) {
		e.Body = fmt.Appendf(e.Body, `{"offset":%d,"random":%d}`, offset, random.IntN(1000))
	}
	if random.IntN(3) == 0 {
		e.Header = fmt.Appendf(nil, "%sNats-Note: %d\r\nColour: red\r\n\r\n", entry.HeaderStart, offset)
	}
	return e
}
