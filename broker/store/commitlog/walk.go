package commitlog

import (
	"errors"
	"io/fs"
	"slices"
	"sync"

	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/geo/chunk"
)

// walk visits the chunks of a range of offsets. Every read, search, count and copy is a walk. It holds no lock between its steps, and
// continues in the new segment when a rewrite replaces one.
type walk struct {
	log      *Log
	backward bool
	// detail is what is loaded of each chunk that has visible entries. If it is 0, no chunk is read, and recorded damage is trusted.
	detail chunk.Detail
	// uncached makes the walk read every chunk from its file, and add nothing to the cache. sequential does the same, except that it
	// caches indexes. With either, a chunk is valid only until releaseChunks is called, which run does after each visit.
	uncached, sequential bool
	// skip, if it is set, is offered each segment and each chunk without recorded damage. It reports whether it has dealt with the
	// view, which is then not visited. A segment's view has its summary only if summaries is set.
	skip      func(*view) bool
	summaries bool
	// verbatim, if it is set, selects the whole chunks of which the encoded bytes and the subjects are loaded instead.
	verbatim func(v *view, encoded []byte) bool

	offered *segment // the last one that skip has declined
	index   *index   // the last one used
	// decoders have the memory of the chunks that are not cached, and packed has those that a sequential walk has read whole.
	decoders []*chunk.Decoder
	packed   []chunk.Packed
}

// spareDecoders keeps scans from keeping the collector busy.
var spareDecoders = sync.Pool{New: func() any { return new(chunk.Decoder) }}

func (w *walk) cachesChunks() bool { return !w.uncached && !w.sequential }

func (w *walk) nextDecoder() *chunk.Decoder {
	if w.cachesChunks() {
		return new(chunk.Decoder)
	}
	decoder := spareDecoders.Get().(*chunk.Decoder)
	w.decoders = append(w.decoders, decoder)
	return decoder
}

// releaseChunks frees the memory of the chunks that the walk has read, and has not cached.
func (w *walk) releaseChunks() {
	for _, decoder := range w.decoders {
		spareDecoders.Put(decoder)
	}
	w.decoders = nil
	w.packed = nil
}

// run calls visit with views of consecutive offsets of r, until it returns false. It passes the offsets outside the extent.
func (w *walk) run(r geo.Range, visit func(*view) bool) error {
	r.Last = min(r.Last, w.log.Last())
	for {
		w.releaseChunks()
		v, skipped, err := w.step(r)
		if v == nil {
			return err
		}
		if !skipped && !visit(v) {
			return nil
		}
		if w.backward {
			r.Last = v.First - 1
		} else {
			r.First = v.Last + 1
		}
	}
}

// step returns the view with which r begins, or nil if no offset of r is in the extent.
func (w *walk) step(r geo.Range) (v *view, skipped bool, err error) {
	for {
		v, err = w.log.viewAt(r, w.backward)
		if v == nil {
			return nil, false, err
		}
		skipped, err = w.resolve(v)
		if err == nil {
			return v, skipped, nil
		}
		if !errors.Is(err, errRetry) {
			return nil, false, err
		}
	}
}

// resolve narrows a view to a chunk and loads that, unless it is skipped before.
func (w *walk) resolve(v *view) (skipped bool, err error) {
	if v.isChunk() {
		skipped = w.offer(v)
		if !skipped && w.detail == chunk.Entries && !v.chunk.IsExpanded() {
			w.expand(v)
		}
		return skipped, nil
	}
	if w.offered != v.segment {
		if w.summaries && !v.suspect {
			v.summary = w.log.loadSummary(v)
		}
		if w.offer(v) {
			return true, nil
		}
		w.offered = v.segment
	}
	if w.index, err = w.log.loadIndex(v, w.index, !w.uncached); err != nil {
		return false, err
	}
	ref := w.index.refs[w.index.search(v.start(w.backward))]
	if err := w.log.narrow(v, ref); err != nil {
		return false, err
	}
	if w.offer(v) {
		return true, nil
	}
	return false, w.load(v)
}

// expand loads the entries of a chunk that has been appended in its encoded form, and is still in the tail.
func (w *walk) expand(v *view) {
	key := cacheKey{unexpanded: v.chunk}
	if c, ok := w.log.options.Cache.get(key).(*chunk.Chunk); ok {
		v.chunk = c
		return
	}
	v.chunk, v.damage = v.chunk.Expand()
	if v.damage == nil && w.cachesChunks() {
		w.log.options.Cache.put(key, v.chunk, v.chunk.Memory())
	}
}

func (w *walk) offer(v *view) bool { return w.skip != nil && !v.suspect && w.skip(v) }

func (w *walk) load(v *view) error {
	switch {
	case v.ref.Marker, v.hidden.Covers(v.Range):
		return nil
	case w.detail == 0:
		if v.suspect {
			v.damage = chunk.ErrCorrupt
		}
		return nil
	case v.ref.damage != nil:
		return w.rescan(v)
	case v.suspect, !w.cachesChunks():
		return w.read(v)
	}
	for detail := chunk.Entries; detail >= w.detail; detail-- {
		if c, ok := w.log.options.Cache.get(cacheKey{segment: v.segment, position: v.ref.position, detail: detail}).(*chunk.Chunk); ok {
			v.chunk = c
			return nil
		}
	}
	if len(v.present()) == 0 {
		return nil
	}
	return w.read(v)
}

// read loads a chunk from its file, or finds it damaged.
func (w *walk) read(v *view) error {
	detail := w.detail
	verbatim := false
	c, encoded, err := w.log.readChunk(v, func(encoded []byte) (*chunk.Chunk, error) {
		verbatim = v.whole && w.verbatim != nil && w.verbatim(v, encoded)
		if verbatim {
			detail = chunk.Subjects
		}
		return w.nextDecoder().Decode(encoded, detail)
	})
	if isDamage(err) {
		v.damage = err
		return nil
	}
	if err != nil {
		return err
	}
	v.chunk = c
	if verbatim {
		v.encoded = encoded
	}
	if v.suspect {
		w.log.clearDamage(v.segment, c.Covers)
	}
	if w.cachesChunks() {
		w.log.options.Cache.put(cacheKey{segment: v.segment, position: v.ref.position, detail: detail}, c, c.Memory())
	}
	if w.sequential && v.whole && !w.log.isFragment(c.Stats) && !w.log.config.Load().Raw {
		if packed, ok := chunk.Pack(encoded); ok {
			w.packed = append(w.packed, packed)
		}
	}
	return nil
}

// rescan scans a gap again if the disk could not read it, and replaces it in the index if the result differs.
func (w *walk) rescan(v *view) error {
	gap := v.ref
	v.damage = gap.damage
	if !isMediumError(gap.damage) {
		return w.log.recordDamage(v.segment, gap.Covers, gap.damage)
	}
	found, err := w.log.scan(v.segment, v.layout.id, *gap)
	if err != nil || (len(found) == 1 && isMediumError(found[0].damage)) {
		return err
	}
	i := w.index.search(gap.Covers.First)
	w.index = &index{segment: v.segment, size: w.index.size, refs: slices.Concat(w.index.refs[:i], found, w.index.refs[i+1:])}
	if !w.uncached {
		w.index.addTo(w.log.options.Cache)
	}
	return errRetry
}

// readChunk reads, verifies and decodes the chunk of a view. If the error is damage, it has been recorded.
func (l *Log) readChunk(v *view, decode func([]byte) (*chunk.Chunk, error)) (c *chunk.Chunk, encoded []byte, err error) {
	encoded = make([]byte, v.ref.size)
	err = l.readSegment(v.segment, v.layout.id, func(file vfs.File) error { return readFull(file, encoded, v.ref.position) })
	if err == nil {
		err = chunk.Verify(encoded, chunk.Location{Segment: v.layout.id, Position: v.ref.position})
	}
	if err == nil {
		c, err = decode(encoded)
	}
	if err == nil && c.Stats != v.ref.Stats {
		err = chunk.ErrCorrupt
	}
	if !isDamage(err) {
		return c, encoded, err
	}
	lost := v.ref.Covers
	if errors.Is(err, fs.ErrNotExist) {
		lost = v.layout.Covers
	}
	if failure := l.recordDamage(v.segment, lost, err); failure != nil {
		return nil, nil, failure
	}
	return nil, nil, err
}
