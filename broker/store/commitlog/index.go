package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"reflect"
	"slices"
	"sort"

	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/varint"
)

// The derived files of a closed segment are never synced, because a scan replaces one that is invalid. They state which bytes they
// were derived from, and end with the CRC-32C of all the rest. The other integers are varints.
//
//	version | segment's ID | segment's size | segment's last offset | content | checksum (4, little-endian)
//
// The content of ID.index is the size and the chunk.Meta of each chunk. That of ID.summary is a chunk.Summary of all entries.
const derivedVersion = 1

// segmentClasses limits the classes of a segment's summary.
const segmentClasses = 4096

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// chunkRef locates a chunk, or a gap: bytes in which a scan has found no chunk for some offsets.
type chunkRef struct {
	chunk.Meta
	position, size int64
	damage         error // the cause of a gap; nil for a chunk
}

// index has the chunks and gaps in the first size bytes of a segment. They cover consecutive offsets. It is immutable.
type index struct {
	segment *segment
	size    int64
	refs    []*chunkRef
}

// search returns the number of the chunk or gap that covers an offset.
func (x *index) search(offset geo.Offset) int {
	return sort.Search(len(x.refs), func(i int) bool { return x.refs[i].Covers.Last >= offset })
}

func (x *index) hasGaps() bool {
	return slices.ContainsFunc(x.refs, func(ref *chunkRef) bool { return ref.damage != nil })
}

func (x *index) addTo(cache *Cache) {
	refSize := int(reflect.TypeFor[chunkRef]().Size())
	rangeSize := int(reflect.TypeFor[geo.Range]().Size())
	memory := 0
	for _, ref := range x.refs {
		memory += refSize + len(ref.Summary) + cap(ref.Holes)*rangeSize + 64
	}
	cache.put(cacheKey{segment: x.segment, position: indexPosition}, x, memory)
}

// loadIndex returns an index of the segment in v. It starts from known, if that is an index of the same segment, and then scans
// only the chunks that were written since.
func (l *Log) loadIndex(v *view, known *index, fillCache bool) (*index, error) {
	s := v.segment
	known = l.longestIndex(v, known)
	if known.size >= v.layout.size {
		return known, nil
	}
	s.indexMu.Lock()
	defer s.indexMu.Unlock()
	known = l.longestIndex(v, known) // another reader may have loaded it meanwhile
	if known.size >= v.layout.size {
		return known, nil
	}
	loaded := &index{segment: s, size: v.layout.size}
	expectFile := v.closed && known.size == 0
	if expectFile {
		loaded.refs = decodeIndex(l.readDerived(&v.layout, indexSuffix), &v.layout)
	}
	if loaded.refs == nil {
		area := chunkRef{position: known.size, size: v.layout.size - known.size}
		area.Covers = v.layout.Covers
		if n := len(known.refs); n > 0 {
			area.Covers.First = known.refs[n-1].Covers.Last + 1
		}
		found, err := l.scan(s, v.layout.id, area)
		if err != nil {
			return nil, err
		}
		loaded.refs = slices.Concat(known.refs, found)
		if expectFile && !loaded.hasGaps() {
			l.requestIndex(s)
		}
	}
	if fillCache {
		loaded.addTo(l.options.Cache)
	}
	return loaded, nil
}

// longestIndex returns known, the cached index or an empty one, whichever has most of the segment in v.
func (l *Log) longestIndex(v *view, known *index) *index {
	if known == nil || known.segment != v.segment {
		known = &index{segment: v.segment}
	}
	if known.size >= v.layout.size {
		return known
	}
	if cached, ok := l.options.Cache.get(cacheKey{segment: v.segment, position: indexPosition}).(*index); ok && cached.size > known.size {
		return cached
	}
	return known
}

// loadSummary returns the summary of the segment in v, or nil.
func (l *Log) loadSummary(v *view) chunk.Summary {
	if !v.closed {
		return nil
	}
	key := cacheKey{segment: v.segment, position: summaryPosition}
	summary, ok := l.options.Cache.get(key).(chunk.Summary)
	if ok {
		return summary
	}
	summary = l.readDerived(&v.layout, summarySuffix)
	if summary == nil {
		l.requestIndex(v.segment)
		return nil
	}
	l.options.Cache.put(key, summary, cap(summary))
	return summary
}

// requestIndex has Rewrite replace a segment's derived files. A reader that wrote them itself could do so after the segment's removal.
func (l *Log) requestIndex(s *segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !s.retired && !slices.Contains(l.unindexed, s) {
		l.unindexed = append(l.unindexed, s)
	}
}

// writeIndex writes the derived files of a closed segment, if it can. Otherwise the next reader that needs them requests them again.
// It requires writeMu.
func (l *Log) writeIndex(s *segment) {
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.unindexed = slices.DeleteFunc(l.unindexed, func(other *segment) bool { return other == s })
	}()
	if s.retired {
		return
	}
	x, err := l.loadIndex(&view{segment: s, layout: s.layout}, nil, false)
	if err != nil || x.hasGaps() {
		return
	}
	summary, err := l.summarize(x)
	if err != nil {
		return
	}
	if l.writeDerived(&s.layout, indexSuffix, encodeIndex(x.refs)) == nil {
		_ = l.writeDerived(&s.layout, summarySuffix, summary)
	}
}

// summarize returns the summary of a segment. It has room for more classes than a chunk's, so it reads those whose summaries are coarser.
func (l *Log) summarize(x *index) (chunk.Summary, error) {
	tally := chunk.NewTally(segmentClasses)
	var decoder chunk.Decoder
	decode := func(encoded []byte) (*chunk.Chunk, error) { return decoder.Decode(encoded, chunk.Subjects) }
	for _, ref := range x.refs {
		if tally.AddSummary(ref.Summary) {
			continue
		}
		c, _, err := l.readChunk(&view{segment: x.segment, layout: x.segment.layout, ref: ref}, decode)
		if err != nil {
			return nil, err
		}
		for i := range c.Len() {
			tally.Add(c.Subject(i), 1)
		}
	}
	return tally.Summary(), nil
}

func encodeIndex(refs []*chunkRef) (b []byte) {
	for _, ref := range refs {
		b = binary.AppendUvarint(b, uint64(ref.size))
		b = ref.Append(b)
	}
	return b
}

// decodeIndex returns nil unless content describes all bytes and all offsets of a segment.
func decodeIndex(content []byte, s *layout) (refs []*chunkRef) {
	r := varint.NewReader(content)
	var position int64
	next := s.Covers.First
	for r.Len() > 0 {
		ref := &chunkRef{position: position, size: r.UpTo(s.size - position)}
		ref.Meta = chunk.ReadMeta(r)
		r.Require(ref.Covers.First == next)
		refs = append(refs, ref)
		position += ref.size
		next = ref.Covers.Last + 1
	}
	if !r.Done() || position != s.size || next != s.Covers.Last+1 {
		return nil
	}
	return refs
}

func derivedHeader(s *layout) []byte {
	return appendUints(nil, derivedVersion, s.id, uint64(s.size), uint64(s.Covers.Last))
}

// readDerived returns the content of a derived file, or nil if it is invalid or cannot be read.
func (l *Log) readDerived(s *layout, suffix string) []byte {
	data, err := vfs.ReadFile(l.options.FS, l.fileName(s.id, suffix))
	end := len(data) - crc32.Size
	if err != nil || end < 0 || binary.LittleEndian.Uint32(data[end:]) != crc32.Checksum(data[:end], castagnoli) {
		return nil
	}
	content, found := bytes.CutPrefix(data[:end], derivedHeader(s))
	if !found {
		return nil
	}
	return content
}

func (l *Log) writeDerived(s *layout, suffix string, content []byte) error {
	data := append(derivedHeader(s), content...)
	data = binary.LittleEndian.AppendUint32(data, crc32.Checksum(data, castagnoli))
	name := l.fileName(s.id, suffix)
	if err := vfs.RemoveAll(l.options.FS, name); err != nil {
		return err
	}
	file, err := l.options.FS.Create(name)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(data, 0)
	if err := errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, l.options.FS.Remove(name)) // on a full disk, the space is needed
	}
	return nil
}
