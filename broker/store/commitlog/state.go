package commitlog

import (
	"encoding/binary"
	"math"

	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/varint"
)

// State is what a manifest stores of a log. It is immutable, and the zero value is an empty log.
//
// Its encoding consists of varints, and has no checksum of its own:
//
//	version | first offset - 1 | last offset | hidden | damaged | oldest and newest entry: offset, Kept | segments
//	segments: their number | the offset before the first one | each segment
//	segment:  ID | size | chunks | fragments | fast bytes | covered offsets | entries | bytes | MaxKept | live entries | live bytes |
//	          stale | sketch
type State struct {
	trimmed, last  geo.Offset
	hidden         offsetSet
	damaged        geo.Ranges
	oldest, newest stamp
	segments       []segmentState
}

const stateVersion = 2

// AppendBinary implements encoding.BinaryAppender. It never fails.
func (s State) AppendBinary(b []byte) ([]byte, error) {
	b = appendUints(b, stateVersion, uint64(s.trimmed), uint64(s.last))
	b = varint.AppendRanges(b, s.hidden.ranges())
	b = varint.AppendRanges(b, s.damaged)
	for _, end := range []stamp{s.oldest, s.newest} {
		b = binary.AppendUvarint(b, uint64(end.offset))
		b = binary.AppendVarint(b, end.kept)
	}
	before := s.last
	if len(s.segments) > 0 {
		before = s.segments[0].Covers.First - 1
	}
	b = appendUints(b, uint64(len(s.segments)), uint64(before))
	for i := range s.segments {
		b = s.segments[i].append(b)
	}
	return b, nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler. It returns ErrState for invalid data.
func (s *State) UnmarshalBinary(data []byte) error {
	r := varint.NewReader(data)
	r.Require(r.Uint() == stateVersion)
	decoded := State{trimmed: r.Offset(0), last: r.Offset(0)}
	hidden := r.Ranges()
	decoded.hidden = newOffsetSet(hidden)
	decoded.damaged = r.Ranges()
	decoded.oldest = stamp{r.Offset(0), r.Int()}
	decoded.newest = stamp{r.Offset(0), r.Int()}
	count := r.Count()
	last := r.Offset(0)
	r.Require(last <= decoded.trimmed && decoded.trimmed <= decoded.last)
	for i := 0; i < count && !r.Failed(); i++ {
		stored := readSegmentState(r, last)
		decoded.segments = append(decoded.segments, stored)
		last = stored.Covers.Last
	}
	r.Require(last == decoded.last)
	for _, ranges := range []geo.Ranges{hidden, decoded.damaged} {
		r.Require(len(ranges) == 0 || (decoded.trimmed < ranges[0].First && ranges[len(ranges)-1].Last <= last))
	}
	if !r.Done() {
		return ErrState
	}
	*s = decoded
	return nil
}

func (s *segmentState) append(b []byte) []byte {
	b = appendUints(b, s.id, uint64(s.size), uint64(s.chunks), uint64(s.fragments), uint64(s.fastBytes))
	b = appendUints(b, s.Covers.Len(), uint64(s.Entries), uint64(s.Bytes))
	b = binary.AppendVarint(b, s.MaxKept)
	b = binary.AppendVarint(b, s.live.Entries)
	b = binary.AppendVarint(b, s.live.Bytes)
	stale := byte(0)
	if s.stale {
		stale = 1
	}
	return s.distinct.append(append(b, stale))
}

func readSegmentState(r *varint.Reader, previous geo.Offset) (s segmentState) {
	s.id = r.Uint()
	s.size = r.UpTo(math.MaxInt64)
	s.chunks = r.UpTo(maxChunks)
	s.fragments = r.UpTo(s.chunks)
	s.fastBytes = r.UpTo(s.size)
	s.Covers = geo.Range{First: previous + 1, Last: r.Offset(previous)}
	s.Totals = chunk.Totals{Entries: r.UpTo(int64(s.Covers.Len())), Bytes: r.UpTo(math.MaxInt64)}
	s.MaxKept = r.Int()
	s.live = chunk.Totals{Entries: r.Int(), Bytes: r.Int()}
	s.stale = r.UpTo(1) == 1
	s.distinct = readSketch(r)
	r.Require(s.Covers.Len() > 0 && s.size > 0)
	return s
}

func appendUints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}
