package mirror

import (
	"context"
	"errors"
	"time"

	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
)

// A log is stored in compressed chunks. A source that sends them as they are compresses nothing, and neither do the brokers of the
// replica. It still reads their entries, in order to verify them against the seals. The chunks therefore bypass that verification
// in a chunkQueue, and replace their entries once those have passed it.

const (
	// storedChunk is the codec of a frame whose payload is the sections of a chunk.Packed.
	storedChunk Codec = 10
	// chunkLinger is how long a busy link waits for a chunk to be stored. A link is busy while its log fills a chunk in that time.
	chunkLinger = 20 * time.Millisecond
)

// chunkQueue has the stored chunks whose entries a session has read, but not yet packed. One goroutine uses it at a time.
type chunkQueue struct {
	// linger reports whether the session may wait for stored chunks.
	linger func() bool
	chunks []chunk.Packed
	bytes  int
}

// add appends chunks, unless a large block that is being verified has filled the queue.
func (q *chunkQueue) add(chunks []chunk.Packed) {
	for _, c := range chunks {
		if q.bytes < maxBuffered {
			q.chunks = append(q.chunks, c)
			q.bytes += len(c.Sections)
		}
	}
}

// take returns the chunk with which entries begin, if they include all of it. It drops the chunks before that.
func (q *chunkQueue) take(entries []entry.Entry) (c chunk.Packed, ok bool) {
	first := entries[0].Offset
	for len(q.chunks) > 0 && q.chunks[0].Offsets.First <= first {
		c = q.chunks[0]
		q.chunks[0] = chunk.Packed{}
		q.chunks = q.chunks[1:]
		q.bytes -= len(c.Sections)
	}
	count := int(c.Offsets.Len())
	return c, c.Offsets.First == first && count <= len(entries) && entries[count-1].Offset == c.Offsets.Last
}

// tappedLog adds the stored chunks that its newest reader passes to a queue.
type tappedLog struct {
	HeldLog
	queue *chunkQueue
}

// Unwrap gives the proof access to the log's optional interfaces.
func (l tappedLog) Unwrap() HeldLog { return l.HeldLog }

func (l tappedLog) Read(ctx context.Context, from geo.Offset) (Reader, error) {
	reader, err := l.HeldLog.Read(ctx, from)
	chunked, ok := reader.(ChunkReader)
	if err != nil || !ok {
		return reader, err
	}
	*l.queue = chunkQueue{linger: l.queue.linger} // a chunk must be from the same read as the entries that were verified
	return &tappedReader{ChunkReader: chunked, queue: l.queue}, nil
}

type tappedReader struct {
	ChunkReader
	queue *chunkQueue

	busy   bool
	readAt time.Time
	// count and bytes describe the entries that have been read since then, which are fewer than a chunk has.
	since        time.Time
	count, bytes int
}

// Next implements Reader. While the log is busy, it waits for the entries to be in a stored chunk.
func (r *tappedReader) Next(ctx context.Context) ([]entry.Entry, error) {
	if r.busy && r.queue.linger() {
		short, cancel := context.WithDeadline(ctx, r.readAt.Add(chunkLinger))
		defer cancel()
		entries, err := r.read(short, true)
		if ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return entries, err
		}
		r.busy = false
	}
	return r.read(ctx, false)
}

func (r *tappedReader) read(ctx context.Context, storedOnly bool) ([]entry.Entry, error) {
	entries, chunks, err := r.NextChunks(ctx, storedOnly)
	if err != nil {
		return nil, err
	}
	r.queue.add(chunks)
	r.readAt = time.Now()
	r.count += len(entries)
	for i := range entries {
		r.bytes += entries[i].Size()
	}
	if r.count >= geo.BlockSize || r.bytes >= maxFrame {
		r.busy = r.busy || r.readAt.Sub(r.since) <= chunkLinger
		r.since = r.readAt
		r.count = 0
		r.bytes = 0
	}
	return entries, nil
}

// frameOf returns a chunk as a frame without session and number.
func frameOf(c chunk.Packed) *Frame {
	return &Frame{First: c.Offsets.First, Count: uint32(c.Offsets.Len()), Raw: uint32(c.Size()), Codec: storedChunk, Payload: c.Sections}
}

// chunk returns the payload of a frame with the codec storedChunk.
func (f *Frame) chunk() chunk.Packed {
	return chunk.Packed{Offsets: geo.Range{First: f.First, Last: f.Last()}, Sections: f.Payload}
}
