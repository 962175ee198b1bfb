package mirror

import (
	"context"

	"geomq/geo"
	"geomq/geo/entry"
)

// readFront starts reading a log for a sink that has no replica yet, and returns the extent to welcome it with.
//
// A log at its retention limit loses its first entry all the time, so the first offset of an extent may have
// expired by the time a reader starts, which would halt the link. Reading before the Welcome is sent means that
// the offset it names is already in memory. If nothing can be read, the session starts as usual and reports why.
func (s *sourceSession) readFront(ctx context.Context, extent geo.Extent) geo.Extent {
	reader, err := s.openReader(ctx, extent.First)
	if err != nil {
		return extent
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	entries, err := reader.Next(ctx)
	now := extent
	if err == nil && entries[0].Offset > extent.First {
		now, err = s.held.Extent(ctx)
	}
	if err != nil {
		reader.Close()
		return extent
	}
	// Offsets that the reader skipped although they have not expired remain for the source to explain.
	now.First = min(now.First, entries[0].Offset)
	s.front = &peekedReader{Reader: reader, peeked: entries}
	return now
}

// peekedReader is a Reader whose first batch has already been read.
type peekedReader struct {
	Reader
	peeked []entry.Entry
}

// Next implements Reader.
func (r *peekedReader) Next(ctx context.Context) ([]entry.Entry, error) {
	if entries := r.peeked; entries != nil {
		r.peeked = nil
		return entries, nil
	}
	return r.Reader.Next(ctx)
}
