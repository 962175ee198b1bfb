package commitlog

import (
	"errors"
	"io/fs"
	"slices"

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
	// uncached makes the walk read every chunk from its file, and add nothing to the cache. The chunk is then valid only until
	// reuseChunks is called, which run does after each visit.
	uncached bool
	// skip, if it is set, is offered each segment and each chunk without recorded damage. It reports whether it has dealt with the
	// view, which is then not visited. A segment's view has its summary only if summaries is set.
	skip      func(*view) bool
	summaries bool
	// verbatim, if it is set, selects the whole chunks of which the encoded bytes and the subjects are loaded instead.
	verbatim func(*view) bool

	offered *segment // the last one that skip has declined
	index   *index   // the last one used
	// decoders has the memory of an uncached walk's chunks. The first inUse have chunks that are still valid.
	decoders []*chunk.Decoder
	inUse    int
}

// maxDecoders limits the chunks whose memory a walk keeps.
const maxDecoders = 8

// reuseChunks lets the next chunks of an uncached walk replace the earlier ones. A scan would otherwise keep the collector busy.
func (w *walk) reuseChunks() { w.inUse = 0 }

func (w *walk) nextDecoder() *chunk.Decoder {
	if !w.uncached || w.inUse == maxDecoders {
		return new(chunk.Decoder)
	}
	if w.inUse == len(w.decoders) {
		w.decoders = append(w.decoders, new(chunk.Decoder))
	}
	w.inUse++
	return w.decoders[w.inUse-1]
}

// run calls visit with views of consecutive offsets of r, until it returns false. It passes the offsets outside the extent.
func (w *walk) run(r geo.Range, visit func(*view) bool) error {
	r.Last = min(r.Last, w.log.Last())
	for {
		w.reuseChunks()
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
		return w.offer(v), nil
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
	case v.suspect, w.uncached:
		return w.read(v)
	}
	for detail := chunk.Entries; detail >= w.detail; detail-- {
		if c, ok := w.log.options.Cache.get(cacheKey{v.segment, v.ref.position, detail}).(*chunk.Chunk); ok {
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
	verbatim := v.whole && w.verbatim != nil && w.verbatim(v)
	if verbatim {
		detail = chunk.Subjects
	}
	c, encoded, err := w.log.readChunk(v, detail, w.nextDecoder())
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
	if !w.uncached {
		w.log.options.Cache.put(cacheKey{v.segment, v.ref.position, detail}, c, c.Memory())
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
func (l *Log) readChunk(v *view, detail chunk.Detail, decoder *chunk.Decoder) (c *chunk.Chunk, encoded []byte, err error) {
	encoded = make([]byte, v.ref.size)
	err = l.readSegment(v.segment, v.layout.id, func(file vfs.File) error { return readFull(file, encoded, v.ref.position) })
	if err == nil {
		err = chunk.Verify(encoded, chunk.Location{Segment: v.layout.id, Position: v.ref.position})
	}
	if err == nil {
		c, err = decoder.Decode(encoded, detail)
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
