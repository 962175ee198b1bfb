package part

import (
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

// Stores opens a broker's copies of parts. It is safe for concurrent use.
type Stores interface {
	// Open returns a new handle for this broker's copy of a part, or ErrNoCopy. A follower's copy has only committed entries, but
	// may lag.
	Open(id geo.CommitLog) (Store, error)
	// Leads reports whether this broker's copy is authoritative: it is the only one, or a quorum has recently followed it.
	Leads(id geo.CommitLog) bool
}

// Store reads one copy of a part. Only Appended and Closed are safe for concurrent use. Empty topics match every subject.
type Store interface {
	// Extent describes the stored entries. It is cheap.
	Extent() Extent
	// Appended returns a channel that is closed when the next entry or chunk is stored. Call it before reading.
	Appended() <-chan struct{}
	// Closed returns a channel that is closed when the copy has been removed, or its broker has stopped. Reads then fail.
	Closed() <-chan struct{}

	// Read yields the entries in r until yield returns false. An entry is valid until the Store next loads an entry or a subject. Read passes the
	// offsets outside the extent, and returns a *HoleError at the first other offset that has no readable entry.
	Read(r geo.Range, form Form, yield func(*entry.Entry) bool) error
	// Subjects is like Read, but does not read headers and bodies.
	Subjects(r geo.Range, yield func(geo.Offset, string) bool) error
	// ReadBatch fills b with the entries at and after from, until they have maxBytes, and reports the holes that it passes. It is much
	// cheaper than Read for a reader of all entries. After an error, b has what preceded it.
	ReadBatch(from geo.Offset, maxBytes int, b *Batch) error
	// Holes returns the offsets of the extent that are known to have no entry. A corrupt entry is found only by reading it.
	Holes() (geo.Ranges, error)

	// Span returns a range outside of which no entry has been stored under these topics, not even one that is now corrupt.
	Span(topics geo.Topics) geo.Range
	// NextSpan is like Span, but returns only the first run of offsets in r that may have such entries. It is empty if none does.
	NextSpan(topics geo.Topics, r geo.Range) geo.Range
	// Matching finds the first matching entries in r, at most limit. Its work is bounded, so it may search only the beginning of r.
	// Many searches of the same offsets cost little more than a few, whatever their topics.
	Matching(topics geo.Topics, r geo.Range, limit int) (Matches, error)
	// OffsetAt returns the first offset that was stored at t or later, or the offset after the extent.
	OffsetAt(t time.Time) geo.Offset
	// Last returns the offset of the newest matching entry, or 0.
	Last(topics geo.Topics) (geo.Offset, error)
	// LastOfEach returns the newest offset up to through of each matching subject, in ascending order.
	LastOfEach(topics geo.Topics, through geo.Offset) ([]geo.Offset, error)
	// Count returns the number of matching entries after an offset, and the last offset that it has considered.
	Count(topics geo.Topics, after geo.Offset) (n uint64, through geo.Offset, err error)
	// CountBySubject returns the number of entries of each subject that matches a topic.
	CountBySubject(topic geo.Topic) map[string]uint64
}

// Matches is the result of Store.Matching.
type Matches struct {
	// Through is the last offset that was searched. If the limit was reached, it is that of the last match. Offsets after the
	// extent are not searched.
	Through geo.Offset
	// Offsets are those of the matching entries.
	Offsets geo.Ranges
	// Holes are the searched offsets without a readable entry, including those that retention has removed. Corrupt is set if one
	// of them may have an entry that fails its checks.
	Holes   geo.Ranges
	Corrupt bool
}

// Extent describes the entries of a copy.
type Extent struct {
	// Range has the offsets that retention has not removed. It includes the oldest entries if they were lost.
	geo.Range
	// Absent is the number of offsets in that range without an entry.
	Absent uint64
	// Entries and Bytes count what is stored in that range.
	Entries, Bytes uint64
	// Subjects is an estimate of the distinct subjects, which may include those of removed entries.
	Subjects int
	// FirstTime and LastTime are when the entries at the ends of the range were stored.
	FirstTime, LastTime time.Time
}

// Form selects how an entry is represented.
type Form int

const (
	// Canonical is the message as its producer has sent it.
	Canonical Form = iota
	// Escaped is the message as clients read it from a part. In a replica, it has the headers of entry.Entry.Stored.
	Escaped
)
