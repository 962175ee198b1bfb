package parttest

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/entry"
)

var everything = geo.Range{First: 1, Last: math.MaxInt64}

// Check returns the first difference between m and a Store, in all its entries and in some random queries.
func (m *Model) Check(store part.Store, random *rand.Rand) error {
	return errors.Join(m.CheckReads(store, random), m.CheckSearches(store, random))
}

// CheckReads is the part of Check that does not search.
func (m *Model) CheckReads(store part.Store, random *rand.Rand) error {
	c := checker{m, store, random}
	return firstError(c.extent, c.holes, c.read, c.subjects, c.readBatch)
}

// CheckSearches is the part of Check that searches.
func (m *Model) CheckSearches(store part.Store, random *rand.Rand) error {
	c := checker{m, store, random}
	return firstError(c.count, c.countBySubject, c.last, c.lastOfEach, c.span, c.matches, c.offsetAt)
}

func firstError(checks ...func() error) error {
	for _, check := range checks {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

type checker struct {
	*Model
	store  part.Store
	random *rand.Rand
}

func (c checker) extent() error {
	got := c.store.Extent()
	want := part.Extent{Range: c.Extent(), Absent: c.Holes().Len(), Entries: uint64(len(c.Entries))}
	for _, e := range c.Entries {
		if c.Replica { // a Store may count either form
			want.Bytes = got.Bytes
			break
		}
		want.Bytes += uint64(30 + len(e.Subject) + len(e.Header) + len(e.Body) + 4*min(len(e.Header), 1))
	}
	if n := len(c.Entries); n > 0 {
		if got.Subjects < 1 || got.Subjects > n {
			return fmt.Errorf("the extent has %d subjects for %d entries", got.Subjects, n)
		}
		if got.FirstTime.UnixNano() != c.Entries[0].Kept {
			return fmt.Errorf("the first time is %d, want %d", got.FirstTime.UnixNano(), c.Entries[0].Kept)
		}
		if newest := c.Entries[n-1]; newest.Offset == c.Last && got.LastTime.UnixNano() != newest.Kept {
			return fmt.Errorf("the last time is %d, want %d", got.LastTime.UnixNano(), newest.Kept)
		}
	}
	got = part.Extent{Range: got.Range, Absent: got.Absent, Entries: got.Entries, Bytes: got.Bytes}
	if got != want {
		return fmt.Errorf("the extent is %#v, want %#v", got, want)
	}
	return nil
}

func (c checker) holes() error {
	got, err := c.store.Holes()
	if want := c.Holes(); err != nil || !slices.Equal(got, want) {
		return fmt.Errorf("Holes = %v, %v, want %v", got, err, want)
	}
	return nil
}

// result is what has been read in a range.
type result struct {
	entries        []entry.Entry
	holes, corrupt geo.Ranges
}

func (r *result) addHole(hole part.HoleError) {
	r.holes = r.holes.Add(hole.Offsets)
	if hole.Corrupt {
		r.corrupt = r.corrupt.Add(hole.Offsets)
	}
}

// across repeats read after each hole, which must begin at the first offset that has not been read.
func (c checker) across(r geo.Range, got *result, read func(geo.Range) error) error {
	for r.Len() > 0 {
		err := read(r)
		hole, isHole := errors.AsType[*part.HoleError](err)
		if !isHole {
			return err
		}
		next := max(r.First, c.Trimmed+1)
		if n := len(got.entries); n > 0 {
			next = max(next, got.entries[n-1].Offset+1)
		}
		if hole.Offsets.First != next || hole.Offsets.Len() == 0 || !c.Holes().Covers(hole.Offsets) {
			return fmt.Errorf("found the hole %v at offset %d, but the holes are %v", hole.Offsets, next, c.Holes())
		}
		got.addHole(*hole)
		r.First = hole.Offsets.Last + 1
	}
	return nil
}

func (c checker) compare(r geo.Range, got result, want []entry.Entry) error {
	if err := CompareEntries(got.entries, want); err != nil {
		return err
	}
	if holes := c.Holes().Intersect(r); !slices.Equal(got.holes.Intersect(r), holes) {
		return fmt.Errorf("got the holes %v, want %v", got.holes, holes)
	}
	if corrupt := c.Damaged.Intersect(r); !slices.Equal(got.corrupt.Intersect(r), corrupt) {
		return fmt.Errorf("got corruption at %v, want %v", got.corrupt, corrupt)
	}
	return nil
}

// CompareEntries returns the first difference between two lists of entries. A nil header differs from an empty one.
func CompareEntries(got, want []entry.Entry) error {
	if !slices.Equal(offsetsOf(got), offsetsOf(want)) {
		return fmt.Errorf("got entries at %v, want %v", geo.RangesOf(offsetsOf(got)), geo.RangesOf(offsetsOf(want)))
	}
	for i, a := range got {
		b := want[i]
		sameBytes := bytes.Equal(a.Subject, b.Subject) && bytes.Equal(a.Header, b.Header) && bytes.Equal(a.Body, b.Body)
		if !sameBytes || a.Time != b.Time || a.Kept != b.Kept || (a.Header == nil) != (b.Header == nil) {
			return fmt.Errorf("got the entry %s, want %s", describe(a), describe(b))
		}
	}
	return nil
}

func describe(e entry.Entry) string {
	return fmt.Sprintf("{%d, time %d, kept %d, %q, %q (nil: %t), %.80q}", e.Offset, e.Time, e.Kept, e.Subject, e.Header, e.Header == nil, e.Body)
}

func (c checker) read() error {
	for _, r := range []geo.Range{everything, c.RandomRange(c.random), c.RandomRange(c.random)} {
		form := part.Form(c.random.IntN(2))
		var got result
		collect := func(e *entry.Entry) bool {
			got.entries = append(got.entries, e.Clone())
			return true
		}
		err := c.across(r, &got, func(rest geo.Range) error { return c.store.Read(rest, form, collect) })
		want := c.In(r)
		for i := range want {
			if e := &want[i]; form == part.Escaped && c.Replica {
				e.Subject, e.Header, e.Body = e.Stored(nil)
				e.Time = e.Kept
			}
		}
		if err := errors.Join(err, c.compare(r, got, want)); err != nil {
			return fmt.Errorf("Read(%v, form %d): %w", r, form, err)
		}
	}
	if len(c.Entries) == 0 {
		return nil
	}
	calls := 0
	from := c.Entries[c.random.IntN(len(c.Entries))].Offset
	err := c.store.Read(geo.Range{First: from, Last: c.Last}, part.Canonical, func(*entry.Entry) bool {
		calls++
		return false
	})
	if err != nil || calls != 1 {
		return fmt.Errorf("a Read that stops at offset %d = %v after %d calls", from, err, calls)
	}
	return nil
}

func (c checker) subjects() error {
	r := c.RandomRange(c.random)
	var got result
	collect := func(offset geo.Offset, subject string) bool {
		got.entries = append(got.entries, entry.Entry{Offset: offset, Subject: []byte(subject)})
		return true
	}
	err := c.across(r, &got, func(rest geo.Range) error { return c.store.Subjects(rest, collect) })
	want := c.In(r)
	for i, e := range want {
		want[i] = entry.Entry{Offset: e.Offset, Subject: e.Subject}
	}
	if err := errors.Join(err, c.compare(r, got, want)); err != nil {
		return fmt.Errorf("Subjects(%v): %w", r, err)
	}
	return nil
}

func (c checker) readBatch() error {
	r := geo.Range{First: max(c.RandomOffset(c.random), 1), Last: math.MaxInt64}
	maxBytes := 1 << (6 + c.random.IntN(12))
	batch := part.Batch{Uncached: c.random.IntN(2) == 0}
	var got result
	for next := r.First; !batch.End; {
		if err := c.store.ReadBatch(next, maxBytes, &batch); err != nil {
			return fmt.Errorf("ReadBatch(%d): %w", next, err)
		}
		if len(batch.Entries) == 0 && !batch.End {
			return fmt.Errorf("ReadBatch(%d) is empty before the end", next)
		}
		size := 0
		for _, e := range batch.Entries {
			if size >= maxBytes {
				return fmt.Errorf("ReadBatch(%d) continues after %d of %d bytes", next, size, maxBytes)
			}
			size += len(e.Subject) + len(e.Header) + len(e.Body)
			got.entries = append(got.entries, e.Clone())
			next = e.Offset + 1
		}
		for _, hole := range batch.Holes {
			got.addHole(hole)
		}
	}
	if err := c.compare(r, got, c.In(r)); err != nil {
		return fmt.Errorf("ReadBatch(%d, %d): %w", r.First, maxBytes, err)
	}
	return nil
}

// topic returns a stored subject or a similar one, in which some tokens may be wildcards.
func (c checker) topic() geo.Topic {
	e := RandomEntry(c.random, 1, 1000)
	if len(c.Entries) > 0 && c.random.IntN(8) > 0 {
		e = c.Entries[c.random.IntN(len(c.Entries))]
	}
	tokens := strings.Split(string(e.Subject), ".")
	for i := range tokens {
		switch c.random.IntN(8) {
		case 0:
			return geo.Topic(strings.Join(append(tokens[:i], ">"), "."))
		case 1, 2:
			tokens[i] = "*"
		}
	}
	return geo.Topic(strings.Join(tokens, "."))
}

// topics returns up to three topics that do not overlap, as consumers have them.
func (c checker) topics() (topics geo.Topics) {
	for range c.random.IntN(4) {
		if topic := c.topic(); !topics.Overlaps(topic) {
			topics = append(topics, topic)
		}
	}
	return topics
}

func (c checker) count() error {
	topics := c.topics()
	for _, after := range []geo.Offset{0, c.RandomOffset(c.random)} {
		want := len(c.matching(topics, geo.Range{First: after + 1, Last: c.Last}))
		n, through, err := c.store.Count(topics, after)
		if err != nil || n != uint64(want) || through != c.Last {
			return fmt.Errorf("Count(%q, %d) = %d, %d, %v, want %d, %d", topics, after, n, through, err, want, c.Last)
		}
	}
	return nil
}

func (c checker) countBySubject() error {
	topic := c.topic()
	want := map[string]uint64{}
	for _, e := range c.matching(geo.Topics{topic}, everything) {
		want[string(e.Subject)]++
	}
	if got := c.store.CountBySubject(topic); !maps.Equal(got, want) {
		return fmt.Errorf("CountBySubject(%q) = %v, want %v", topic, got, want)
	}
	return nil
}

func (c checker) last() error {
	topics := c.topics()
	var want geo.Offset
	for _, e := range c.matching(topics, everything) {
		want = e.Offset
	}
	if got, err := c.store.Last(topics); err != nil || got != want {
		return fmt.Errorf("Last(%q) = %d, %v, want %d", topics, got, err, want)
	}
	return nil
}

func (c checker) lastOfEach() error {
	topics := c.topics()
	through := min(c.RandomOffset(c.random), c.Last) // JetStream finds nothing for a later offset
	newest := map[string]geo.Offset{}
	for _, e := range c.matching(topics, geo.Range{First: 1, Last: through}) {
		newest[string(e.Subject)] = e.Offset
	}
	want := slices.Sorted(maps.Values(newest))
	if got, err := c.store.LastOfEach(topics, through); err != nil || !slices.Equal(got, want) {
		return fmt.Errorf("LastOfEach(%q, %d) = %v, %v, want %v", topics, through, got, err, want)
	}
	return nil
}

func (c checker) span() error {
	topics := c.topics()
	want := geo.Union(geo.RangesOf(offsetsOf(c.matching(topics, everything))), c.Damaged)
	if got := c.store.Span(topics); len(geo.Minus(want, geo.Ranges{got})) > 0 {
		return fmt.Errorf("Span(%q) = %v, which does not include %v", topics, got, want)
	}
	r := c.RandomRange(c.random)
	var runs geo.Ranges
	for rest := r; ; {
		run := c.store.NextSpan(topics, rest)
		if run.Len() == 0 {
			break
		}
		if run.Intersect(rest) != run {
			return fmt.Errorf("NextSpan(%q, %v) = %v", topics, rest, run)
		}
		runs = runs.Add(run)
		rest.First = run.Last + 1
	}
	if missed := geo.Minus(want.Intersect(r), runs); len(missed) > 0 {
		return fmt.Errorf("NextSpan(%q) skips %v", topics, missed)
	}
	return nil
}

func (c checker) matches() error {
	topics := c.topics()
	for _, r := range []geo.Range{everything, c.RandomRange(c.random)} {
		limit := 1 << c.random.IntN(12)
		got, err := c.store.Matching(topics, r, limit)
		searched := geo.Range{First: r.First, Last: got.Through}
		offsets := offsetsOf(c.matching(topics, searched))
		holes := geo.RangesOf(offsetsOf(c.Entries)).Without(searched)
		existing := r.Intersect(geo.Range{First: 1, Last: c.Last})
		switch {
		case err != nil || !slices.Equal(got.Offsets, geo.RangesOf(offsets)) || !slices.Equal(got.Holes, holes):
			return fmt.Errorf("Matching(%q, %v, %d) = %+v, %v, want %v and the holes %v", topics, r, limit, got, err, offsets, holes)
		case len(c.Damaged.Intersect(searched)) > 0 && !got.Corrupt:
			return fmt.Errorf("Matching(%q, %v, %d) = %+v, but %v is damaged", topics, r, limit, got, c.Damaged)
		case len(offsets) > limit,
			len(offsets) == limit && got.Through != offsets[limit-1],
			searched.Len() > existing.Len(),
			searched.Len() == 0 && existing.Len() > 0:
			return fmt.Errorf("Matching(%q, %v, %d) = %+v ends at the wrong offset", topics, r, limit, got)
		}
	}
	return nil
}

func (c checker) offsetAt() error {
	kept := c.random.Int64N(3) - 1
	if len(c.Entries) > 0 {
		kept += c.Entries[c.random.IntN(len(c.Entries))].Kept
	}
	// The result may be in the hole before the entry, since a Store may know when those entries were stored.
	want := geo.Range{First: c.Trimmed + 1, Last: c.Last + 1}
	for _, e := range c.Entries {
		if e.Kept >= kept {
			want.Last = e.Offset
			break
		}
		want.First = e.Offset + 1
	}
	if got := c.store.OffsetAt(time.Unix(0, kept)); !want.Contains(got) {
		return fmt.Errorf("OffsetAt(%d) = %d, want %v", kept, got, want)
	}
	return nil
}
