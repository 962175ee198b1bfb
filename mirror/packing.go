package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/geo"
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

// packing turns a reader's entries into frames: full frames while it lags, and partial ones once it has caught up.
type packing struct {
	reader Reader
	packer Packer
	next   geo.Offset
	codec  Codec
	size   int
	out    chan<- *Frame
	sent   time.Time
	tuner  compressionTuner
}

func (p *packing) run(ctx context.Context) error {
	p.packer.shapes = p.codec == zstdShapes
	for {
		entries, err := p.wait(ctx)
		if err == nil {
			err = p.emitPartial(ctx, len(entries) > 0)
		}
		if err != nil {
			return err
		}
		for i := range entries {
			if err := p.add(ctx, &entries[i]); err != nil {
				return err
			}
		}
	}
}

// emitPartial sends a partial frame if no more entries are available or maxLinger has passed.
func (p *packing) emitPartial(ctx context.Context, more bool) error {
	switch {
	case p.packer.Count() == 0:
		return nil
	case !more:
		return p.emit(ctx, p.packer.Pack)
	case time.Since(p.sent) >= maxLinger:
		return p.emit(ctx, p.packer.PackFull)
	}
	return nil
}

// wait returns the next entries, or none once a partial frame has lingered long enough.
func (p *packing) wait(ctx context.Context) ([]entry.Entry, error) {
	if p.packer.Count() == 0 {
		return p.reader.Next(ctx)
	}
	short, cancel := context.WithDeadline(ctx, p.sent.Add(min(linger, time.Duration(p.packer.Count())*lingerPerEntry)))
	defer cancel()
	entries, err := p.reader.Next(short)
	if err != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
		return nil, nil
	}
	return entries, err
}

func (p *packing) add(ctx context.Context, e *entry.Entry) error {
	if e.Offset < p.next {
		return fmt.Errorf("the holder's reader went backwards: got offset %d, expected %d", e.Offset, p.next)
	}
	// A new frame starts after skipped offsets, which the source must explain. A large entry also starts a frame, so
	// that no frame exceeds both p.size and one entry.
	full := e.Offset > p.next || p.packer.Count() == MaxEntries || p.packer.Size()+e.Size() > p.size
	p.next = e.Offset + 1
	if p.packer.Count() > 0 && full {
		if err := p.emit(ctx, p.packer.PackFull); err != nil {
			return err
		}
	}
	p.packer.Add(e)
	return nil
}

func (p *packing) emit(ctx context.Context, pack func(Codec) *Frame) error {
	var frame *Frame
	sys.YieldToProducers(func() { frame = pack(p.choose()) })
	packed := time.Now()
	select {
	case p.out <- frame:
		if !p.sent.IsZero() {
			p.tuner.sent(packed.Sub(p.sent), time.Since(packed))
		}
		p.sent = time.Now() // after the send, which may have waited for credit
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// choose returns the codec of the next frame. Busy producers have priority for the CPU over strong compression.
func (p *packing) choose() Codec {
	switch {
	case p.codec != zstdStrong && p.codec != zstdShapes:
		return p.codec
	case p.tuner.strong && !sys.ProducersBusy():
		return zstdStrong
	}
	return zstdStream
}
