package mirror

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// linger is how long after the previous frame a busy log's entries wait to be batched. A frame costs as much for one
// entry as for a hundred.
const linger = 3 * time.Millisecond

// lingerPerEntry is how much of linger each entry of a frame adds. A log with longer intervals between its entries would
// save few frames, so they are sent without delay.
const lingerPerEntry = 500 * time.Microsecond

// maxLinger is the limit for a source that always has more entries to read but is too slow to fill a frame.
const maxLinger = 10 * linger

// Hundreds of active links would spend all CPU time on frames of one or two entries. Beyond freeLinks, each further one therefore
// adds spacingPerLink, divided by the number of processors, to the time between the partial frames of all of them.
const (
	freeLinks      = 16
	spacingPerLink = 4 * time.Millisecond
	maxSpacing     = 200 * time.Millisecond
)

// frameSpacing returns that time for a number of active links.
func frameSpacing(links int64) time.Duration {
	spacing := time.Duration(links-freeLinks) * spacingPerLink / time.Duration(runtime.GOMAXPROCS(0))
	return min(spacing, maxSpacing)
}

// A live stream starts with a frame that follows the previous one within liveInterval, and ends after liveTimeout without
// entries. A burst of up to maxLiveBurst full frames stays in it, because a new stream starts with an empty window.
const (
	liveInterval = time.Second
	liveTimeout  = 5 * time.Second
	maxLiveBurst = 8
)

// packing turns a reader's entries into frames: full frames while it lags, and partial ones once it has caught up.
type packing struct {
	reader Reader
	packer Packer
	next   geo.Offset
	codec  Codec
	out    chan<- *Frame // nil reports the end of the live stream
	sent   time.Time
	burst  int // consecutive frames after which further entries were waiting
	tuner  compressionTuner
	chunks chunkQueue
	// prompt is set if acknowledgements may wait for the frames.
	prompt bool
	// active is set from a frame until liveTimeout has passed without entries. The packer keeps its buffers meanwhile.
	active      bool
	activeLinks *atomic.Int64 // counts the node's active packings

	// The session's goroutine uses these fields too.
	size atomic.Int64
	path pathGauge
}

func (p *packing) run(ctx context.Context) error {
	defer p.setActive(false)
	for {
		entries, err := p.wait(ctx)
		if err == nil {
			err = p.emitPartial(ctx, len(entries) > 0)
		}
		if err != nil {
			return err
		}
		if err := p.addAll(ctx, entries); err != nil {
			return err
		}
	}
}

// sendsChunks reports whether stored chunks replace their entries now. A session with small frames has a slow path.
func (p *packing) sendsChunks() bool { return p.size.Load() > maxFrame/2 && p.path.hasRoom() }

func (p *packing) addAll(ctx context.Context, entries []entry.Entry) (err error) {
	for len(entries) > 0 && err == nil {
		if entries[0].Offset < p.next {
			return fmt.Errorf("the holder's reader went backwards: got offset %d, expected %d", entries[0].Offset, p.next)
		}
		if c, found := p.chunks.take(entries); found && p.sendsChunks() {
			err = p.emitChunk(ctx, c)
			entries = entries[c.Offsets.Len():]
		} else {
			err = p.add(ctx, &entries[0])
			entries = entries[1:]
		}
	}
	return err
}

// emitChunk sends the collected entries, and then a stored chunk. That ends any stream.
func (p *packing) emitChunk(ctx context.Context, c chunk.Packed) error {
	if p.packer.Count() > 0 {
		if err := p.emit(ctx, true); err != nil {
			return err
		}
	}
	p.packer.Close()
	p.next = c.Offsets.Last + 1
	err := p.send(ctx, frameOf(c))
	p.sent = time.Now()
	return err
}

// emitPartial sends a partial frame if no more entries are available or maxLinger has passed. It ends the live stream
// of an idle log, and then releases the buffers.
func (p *packing) emitPartial(ctx context.Context, more bool) error {
	switch {
	case p.packer.Count() == 0 && !more && p.packer.stream.live():
		p.packer.Close()
		return p.send(ctx, nil)
	case p.packer.Count() == 0 && !more && p.active:
		p.packer.releaseBuffers()
		p.setActive(false)
		return nil
	case p.packer.Count() == 0:
		return nil
	case !more:
		if err := p.emit(ctx, false); err != nil {
			return err
		}
		p.pause(ctx)
	case time.Since(p.sent) >= maxLinger:
		return p.emit(ctx, true)
	}
	return nil
}

// pause lets entries accumulate after a partial frame, if the node has many active links.
func (p *packing) pause(ctx context.Context) {
	if links := p.activeLinks.Load(); links > freeLinks && !p.prompt {
		sys.Sleep(ctx, frameSpacing(links))
	}
}

func (p *packing) setActive(active bool) {
	switch {
	case active && !p.active:
		p.activeLinks.Add(1)
	case !active && p.active:
		p.activeLinks.Add(-1)
	}
	p.active = active
}

// wait returns the next entries, or none once a partial frame has lingered long enough or the live stream has timed out.
func (p *packing) wait(ctx context.Context) ([]entry.Entry, error) {
	var timeout time.Duration
	switch {
	case p.packer.Count() > 0:
		timeout = min(linger, time.Duration(p.packer.Count())*lingerPerEntry)
	case p.packer.stream.live() || p.active:
		timeout = liveTimeout
	default:
		return p.reader.Next(ctx)
	}
	short, cancel := context.WithDeadline(ctx, p.sent.Add(timeout))
	defer cancel()
	entries, err := p.reader.Next(short)
	if err != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
		return nil, nil
	}
	return entries, err
}

func (p *packing) add(ctx context.Context, e *entry.Entry) error {
	// A new frame starts after skipped offsets, which the source must explain. A large entry also starts a frame, so
	// that no frame exceeds both p.size and one entry.
	full := e.Offset > p.next || p.packer.Count() == MaxEntries || p.packer.Size()+e.Size() > int(p.size.Load())
	p.next = e.Offset + 1
	if p.packer.Count() > 0 && full {
		if err := p.emit(ctx, true); err != nil {
			return err
		}
	}
	p.packer.Add(e)
	return nil
}

// emit sends the collected entries as a frame. more reports whether further entries are waiting.
func (p *packing) emit(ctx context.Context, more bool) error {
	p.setActive(true)
	p.burst++
	if !more {
		p.burst = 0
	}
	var frame *Frame
	sys.YieldToProducers(func() { frame = p.pack(more) })
	packed := time.Now()
	if err := p.send(ctx, frame); err != nil {
		return err
	}
	if !p.sent.IsZero() {
		p.tuner.sent(packed.Sub(p.sent), time.Since(packed))
	}
	p.sent = time.Now() // after the send, which may have waited for credit
	return nil
}

// pack compresses the collected entries in the live stream, in a stream for catching up, or alone.
func (p *packing) pack(more bool) *Frame {
	continuesLive := p.packer.stream.live() && p.burst <= maxLiveBurst
	startsLive := p.codec == zstdLive && !more && time.Since(p.sent) < liveInterval
	switch {
	case continuesLive || startsLive:
		return p.packer.PackFull(zstdLive)
	case more:
		return p.packer.PackFull(p.choose())
	}
	return p.packer.Pack(p.choose())
}

func (p *packing) send(ctx context.Context, frame *Frame) error {
	select {
	case p.out <- frame:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// choose returns the codec of a frame outside the live stream. Busy producers have priority for the CPU over strong compression.
func (p *packing) choose() Codec {
	switch {
	case p.codec != zstdLive:
		return p.codec
	case p.tuner.strong && !sys.ProducersBusy():
		return zstdStrong
	}
	return zstdStream
}
