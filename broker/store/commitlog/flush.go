package commitlog

import (
	"errors"
	"io/fs"

	"geomq/geo"
	"geomq/geo/chunk"
)

// writer is the state of a log's files. Log.writeMu guards it.
type writer struct {
	// failure is the first error in appending to the files. Their state is then unknown, so it fails all later writing.
	failure error
	// unsynced has the segments with unsynced bytes, in order. A file stays open until it is synced, because only then is a failed
	// write-back certain to be reported.
	unsynced []segmentFile
	// dirDurable is set if the directory's own name is durable, and namesChanged if a segment's name may not be.
	dirDurable, namesChanged bool
	// retired has the segments that the last State lists and the next one will not. released has those that only earlier States list.
	retired, released []*segment
	// rewritten is the last offset of the last rewrite. The next one begins after it, so that every segment gets its turn.
	rewritten geo.Offset
}

// NeedsFlush reports whether a chunk is full.
func (l *Log) NeedsFlush() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.tail.Complete()) > 0
}

// Flush compresses and writes the full chunks. It syncs nothing.
func (l *Log) Flush() error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	return l.wrap("write", l.flush(false))
}

// flush writes the chunks that are complete now, and if cut is set the open one. It requires writeMu.
func (l *Log) flush(cut bool) error {
	if l.writer.failure != nil {
		return l.writer.failure
	}
	l.mu.Lock()
	if cut {
		l.tail.Cut()
	}
	count := len(l.tail.Complete())
	l.mu.Unlock()
	followed := count > 0 && l.followed.Swap(false)

	var encoded []byte
	for range count {
		l.mu.Lock()
		c := l.tail.Complete()[0]
		l.mu.Unlock()
		compression := l.compression()
		if cpu := l.options.CPU; compression == chunk.Zstd && !l.isSmall(c.Stats) && cpu != nil && cpu.IsShort() {
			compression = chunk.Fast
		}
		encoded = chunk.Encode(encoded[:0], c, compression)
		if err := l.writeChunk(c, encoded, followed && c.IsExpanded()); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) compression() chunk.Compression {
	if l.config.Load().Raw {
		return chunk.Raw
	}
	return chunk.Zstd
}

// writeChunk moves the tail's oldest chunk to the newest segment, and if cache is set to the cache. It requires writeMu.
func (l *Log) writeChunk(c *chunk.Chunk, encoded []byte, cache bool) error {
	f, err := l.openNewest()
	if err != nil {
		return l.fail(err)
	}
	s := f.segment
	next, err := f.write(c, encoded)
	if err != nil {
		return l.fail(err)
	}
	if l.isFragment(c.Stats) {
		next.fragments++
	}
	if cache {
		l.options.Cache.put(cacheKey{segment: s, position: s.size, detail: chunk.Entries}, c, c.Memory())
	}
	isNew := s.chunks == 0

	l.countMu.Lock()
	l.mu.Lock()
	if isNew {
		l.segments = append(l.segments, s)
	}
	s.layout = next
	s.live = s.live.Plus(l.countTail(c.Covers))
	l.written = c.Covers.Last
	l.tail.Pop()
	l.mu.Unlock()
	l.countMu.Unlock()
	l.appended.Notify() // for readers of stored chunks

	if n := len(l.segments); isNew && n > 1 {
		l.writeIndex(l.segments[n-2])
	}
	return nil
}

// isSmall reports whether a chunk is less than half full.
func (l *Log) isSmall(c chunk.Stats) bool {
	return c.Bytes < int64(l.options.chunkBytes()/2) && c.Entries < geo.BlockSize/2
}

// isFragment reports whether a rewrite could merge a chunk with the next one.
func (l *Log) isFragment(c chunk.Stats) bool {
	return l.isSmall(c) && c.Covers.Last%geo.BlockSize != 0
}

// openNewest returns the segment for the next chunk. That is a new one if the newest is full or has lost its file.
func (l *Log) openNewest() (segmentFile, error) {
	w := &l.writer
	if n := len(l.segments); n > 0 && !l.segments[n-1].isFull(l.options.segmentBytes()) {
		s := l.segments[n-1]
		if n := len(w.unsynced); n > 0 && w.unsynced[n-1].segment == s {
			return w.unsynced[n-1], nil
		}
		file, err := l.options.FS.Open(l.fileName(s.id, logSuffix))
		if err == nil {
			w.unsynced = append(w.unsynced, segmentFile{s, file})
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return segmentFile{s, file}, err
		}
	}
	if err := l.createDir(); err != nil {
		return segmentFile{}, err
	}
	f, err := l.createSegment(l.written)
	if err == nil {
		w.unsynced = append(w.unsynced, f)
	}
	return f, err
}

// fail records err, which may be nil, as the writer's failure, and returns it. There must be no earlier one.
func (l *Log) fail(err error) error {
	l.writer.failure = err
	return err
}
