package storage

import (
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
)

// segment is a run of entries that share one buffer. Segments are reused, so reading allocates nothing per entry in the
// steady state.
type segment struct {
	entries []entry.Entry
	bytes   []byte
	size    int // bytes counted against the Reader's window
}

// add copies a message into the segment. If the buffer grows, earlier entries keep pointing into the old one.
func (s *segment) add(d jsapi.Delivery, subject, header, body []byte, size int) {
	e := entry.Entry{Offset: geo.Offset(d.Stream), Time: d.Time, Kept: d.Time}
	e.Subject = s.keep(subject)
	if len(header) > 0 {
		e.Header = s.keep(header)
	}
	e.Body = s.keep(body)
	s.entries = append(s.entries, e)
	s.size += size
}

func (s *segment) keep(b []byte) []byte {
	start := len(s.bytes)
	s.bytes = append(s.bytes, b...)
	return s.bytes[start:len(s.bytes):len(s.bytes)]
}

func (s *segment) reset() {
	s.entries = s.entries[:0]
	s.bytes = s.bytes[:0]
	s.size = 0
}

// canonical decodes the entries in place. It stops at the first one that cannot be decoded.
func (s *segment) canonical(f *form) ([]entry.Entry, error) {
	if n := len(s.entries); n > 0 && f.raw(s.entries[n-1].Offset) {
		return s.entries, nil
	}
	for i := range s.entries {
		e, err := f.entry(&s.entries[i])
		if err != nil {
			return s.entries[:i], err
		}
		s.entries[i] = e
	}
	return s.entries, nil
}
