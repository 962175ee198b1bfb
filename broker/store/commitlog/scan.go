package commitlog

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/geo/chunk"
)

// pageBytes is the unit in which a scan searches for the next chunk, and so the most that an unreadable sector can conceal.
const pageBytes = 4096

// scanner finds the chunks in some bytes of a segment, which are known to cover some offsets.
type scanner struct {
	id   uint64
	rest chunkRef // the bytes and the offsets after the last chunk found
	// rest.damage is the reason why no chunk begins at rest.position.

	file   vfs.File
	buffer []byte
	found  []*chunkRef
}

// scan returns chunks and gaps that cover the same offsets as area, and records the gaps as damage.
func (l *Log) scan(seg *segment, id uint64, area chunkRef) ([]*chunkRef, error) {
	s := scanner{id: id, rest: area}
	s.rest.damage = nil
	err := l.readSegment(seg, id, s.run)
	if err != nil && !s.noteDamage(err) {
		return nil, err
	}
	s.addGap(area.position+area.size, area.Covers.Last)
	for _, ref := range s.found {
		if ref.damage == nil {
			continue
		}
		if err := l.recordDamage(seg, ref.Covers, ref.damage); err != nil {
			return nil, err
		}
	}
	return s.found, nil
}

func (s *scanner) run(file vfs.File) error {
	s.file = file
	end := s.rest.position + s.rest.size
	for position := s.rest.position; position < end; {
		ref, err := s.chunkAt(position, end)
		if err == nil {
			s.addGap(position, ref.Covers.First-1)
			s.add(ref)
			position += ref.size
			continue
		}
		if !s.noteDamage(err) {
			return err
		}
		if position, err = s.findMagic(position+1, end); err != nil {
			return err
		}
	}
	return nil
}

// chunkAt returns the chunk at a position, if it is valid and continues those found so far.
func (s *scanner) chunkAt(position, end int64) (*chunkRef, error) {
	at := chunk.Location{Segment: s.id, Position: position}
	if err := s.read(position, chunk.HeaderBytes); err != nil {
		return nil, err
	}
	size, err := chunk.Size(s.buffer, at)
	if err != nil || int64(size) > end-position {
		return nil, chunk.ErrCorrupt
	}
	if err := s.read(position, size); err != nil {
		return nil, err
	}
	if err := chunk.Verify(s.buffer, at); err != nil {
		return nil, err
	}
	meta, err := chunk.DecodeMeta(s.buffer)
	if err != nil || meta.Covers.Intersect(s.rest.Covers) != meta.Covers {
		return nil, chunk.ErrCorrupt
	}
	meta.Summary = slices.Clone(meta.Summary)
	return &chunkRef{Meta: meta, position: position, size: int64(size)}, nil
}

// findMagic returns the next position at which a chunk may begin, or end.
func (s *scanner) findMagic(position, end int64) (int64, error) {
	for position < end {
		size := min(pageBytes-position%pageBytes, end-position)
		s.buffer = slices.Grow(s.buffer[:0], int(size))[:size]
		n, err := s.file.ReadAt(s.buffer, position)
		page := s.buffer[:n]
		if i := bytes.Index(page, []byte(chunk.Magic)); i >= 0 {
			return position + int64(i), nil
		}
		for length := len(chunk.Magic) - 1; length > 0; length-- { // it may continue on the next page
			if bytes.HasSuffix(page, []byte(chunk.Magic[:length])) {
				return position + int64(n-length), nil
			}
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil && !s.noteDamage(err) {
			return 0, err
		}
		position += size
	}
	return end, nil
}

func (s *scanner) read(position int64, size int) error {
	s.buffer = slices.Grow(s.buffer[:0], size)[:size]
	return readFull(s.file, s.buffer, position)
}

// noteDamage reports whether err is damage. A medium error takes precedence as the cause of a gap, because it may be temporary.
func (s *scanner) noteDamage(err error) bool {
	if isDamage(err) && !isMediumError(s.rest.damage) {
		s.rest.damage = err
	}
	return isDamage(err)
}

// addGap adds the offsets through last as a gap that ends at a position, unless chunks cover them.
func (s *scanner) addGap(end int64, last geo.Offset) {
	gap := s.rest
	gap.size = end - gap.position
	gap.Covers.Last = last
	if gap.damage == nil {
		gap.damage = chunk.ErrCorrupt
	}
	if gap.Covers.Len() > 0 {
		s.add(&gap)
	}
}

func (s *scanner) add(ref *chunkRef) {
	s.found = append(s.found, ref)
	s.rest.position = ref.position + ref.size
	s.rest.Covers.First = ref.Covers.Last + 1
	s.rest.damage = nil
}
