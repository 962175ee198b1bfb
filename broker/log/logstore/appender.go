package logstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/commitlog"
	"geomq/broker/store/engine"
	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
)

// maxAppendBytes limits one request, unless it has a single entry.
const maxAppendBytes = 4 << 20

// AppenderConfig describes an Appender.
type AppenderConfig struct {
	// Last is the log's last offset. The first entry gets Last + 1.
	Last geo.Offset
	// OnApplied, if not nil, is called with the newest stored offset, in order. It must not block or call the Appender.
	OnApplied func(geo.Offset)
}

// Appender writes a replica or a fenced origin. Each request names the offset at which the log must end, so only the next offset can
// be stored, whoever else writes the log.
type Appender struct {
	store     *Store
	id        geo.CommitLog
	through   geo.Offset // the last offset that may be written
	verbatim  bool       // the log can store chunks as they arrive
	onApplied func(geo.Offset)
	applied   atomic.Uint64
	// running ends with the error that has stopped the Appender.
	running context.Context
	stop    context.CancelCauseFunc

	mu      sync.Mutex // held during a write; guards the fields below
	kept    int64      // of the last entry
	stamped []entry.Entry
}

// Appender opens an Appender for a replica, or for a fenced origin whose offsets BeginRestore has announced. Unless the log ends at
// cfg.Last, the first write fails with a *jsapi.FencedError. It first applies Config.Lazy and Config.Compressed to the log.
func (s *Store) Appender(ctx context.Context, id geo.CommitLog, cfg AppenderConfig) (*Appender, error) {
	var info server.StreamInfo
	err := s.Change(ctx, id, func(have *server.StreamInfo) (server.StreamConfig, error) {
		info = *have
		return have.Config, nil
	})
	if err != nil {
		return nil, fmt.Errorf("append to %s: %w", id, err)
	}
	settings := s.partConfig(id, &info.Config)
	a := &Appender{store: s, id: id, verbatim: settings.Replica && !settings.Raw, onApplied: cfg.OnApplied}
	if a.through, err = logdef.WritableThrough(&info.Config, cfg.Last); err != nil {
		return nil, fmt.Errorf("append to %s: %w", id, err)
	}
	if !info.State.LastTime.IsZero() {
		a.kept = info.State.LastTime.UnixNano()
	}
	a.applied.Store(uint64(cfg.Last))
	a.running, a.stop = context.WithCancelCause(*s.running.Load())
	return a, nil
}

// Append stores entries, which the caller may reuse after it returns. It writes nothing if their offsets do not continue the log
// (*SequenceError), or were not announced for a fenced origin (logdef.ErrRole). Any other error stops the Appender, and
// some of the entries may have been stored.
func (a *Appender) Append(ctx context.Context, entries []entry.Entry) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	next := a.Applied() + 1
	for i := range entries {
		if want := next + geo.Offset(i); entries[i].Offset != want {
			return &SequenceError{Stream: a.id.Stream(), Want: want, Got: entries[i].Offset}
		}
	}
	if end := next + geo.Offset(len(entries)) - 1; len(entries) > 0 && end > a.through {
		return fmt.Errorf("append to %s: %w: offset %d was not announced by BeginRestore, only up to %d is", a.id, logdef.ErrRole, end, a.through)
	}
	for len(entries) > 0 {
		batch := a.stamp(entries)
		entries = entries[len(batch):]
		err := a.write(ctx, engine.Request{Append: batch}, batch[len(batch)-1].Offset)
		clear(batch) // it has the caller's bytes
		if err != nil {
			return err
		}
	}
	return nil
}

// AppendChunks is like Append for the entries of consecutive chunks, whose Kept is their Time plus skew. A replica stores their
// compressed bytes. An origin needs their message IDs, so it decodes them.
func (a *Appender) AppendChunks(ctx context.Context, chunks []chunk.Packed, skew time.Duration) error {
	const chunkOverhead = 4 << 10 // usually enough for its header and summary
	if !a.verbatim {
		return a.appendDecoded(ctx, chunks, skew)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now().UnixNano()
	last := a.Applied()
	size := 0
	for _, packed := range chunks {
		size += len(packed.Sections) + chunkOverhead
	}
	export := make([]byte, 0, size)
	var decoder chunk.Decoder
	for _, packed := range chunks {
		if packed.Offsets.First != last+1 {
			return &SequenceError{Stream: a.id.Stream(), Want: last + 1, Got: packed.Offsets.First}
		}
		c, err := decoder.Unpack(packed, chunk.Subjects)
		if err != nil {
			return fmt.Errorf("append offsets %s to %s: %w", packed.Offsets, a.id, err)
		}
		c.Stamp(func(time int64) int64 { return a.nextKept(time+int64(skew), now) })
		export = commitlog.AppendExport(export, c, chunk.Zstd)
		last = packed.Offsets.Last
	}
	return a.write(ctx, engine.Request{Chunks: export}, last)
}

func (a *Appender) appendDecoded(ctx context.Context, chunks []chunk.Packed, skew time.Duration) error {
	var entries []entry.Entry
	for _, packed := range chunks {
		c, err := new(chunk.Decoder).Unpack(packed, chunk.Entries)
		if err != nil {
			return fmt.Errorf("append offsets %s to %s: %w", packed.Offsets, a.id, err)
		}
		c.Stamp(func(time int64) int64 { return time + int64(skew) })
		entries = c.AppendEntries(entries)
	}
	return a.Append(ctx, entries)
}

// stamp returns the entries for one request, with the times at which they count as stored.
func (a *Appender) stamp(entries []entry.Entry) []entry.Entry {
	now := time.Now().UnixNano()
	a.stamped = a.stamped[:0]
	size := 0
	for _, e := range entries {
		size += e.Size()
		if size > maxAppendBytes && len(a.stamped) > 0 {
			break
		}
		e.Kept = a.nextKept(e.Kept, now)
		a.stamped = append(a.stamped, e)
	}
	return a.stamped
}

// nextKept returns the time at which the next entry counts as stored. That is the time of its source, so that retention and start
// times agree between regions. The times never decrease, and are not in the future.
func (a *Appender) nextKept(atSource, now int64) int64 {
	if atSource <= 0 {
		atSource = now
	}
	a.kept = max(a.kept, min(atSource, now))
	return a.kept
}

// Skip turns the offsets after the last entry, up to through, into a hole. It does nothing if there are none. An error stops the
// Appender.
func (a *Appender) Skip(ctx context.Context, through geo.Offset) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if through <= a.Applied() {
		return a.Err()
	}
	if err := a.write(ctx, engine.Request{Skip: through}, through); err != nil {
		return err
	}
	return a.fail(a.store.trimHole(ctx, a.id))
}

// write executes a request that makes the log end at last.
func (a *Appender) write(ctx context.Context, r engine.Request, last geo.Offset) error {
	if err := a.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.running, cancel)()

	r.Part = a.id
	r.IfNext = a.Applied() + 1
	r.IfClosed = true
	err := a.store.do(ctx, r)
	switch {
	case isConflict(err):
		end, _ := a.store.End(ctx, a.id) // the error is valid without it
		return a.fail(&jsapi.FencedError{Stream: a.id.Stream(), Offset: r.IfNext, Last: end})
	case errors.Is(err, jsapi.ErrNotYet):
		return a.fail(classified{err, jsapi.ErrSilent})
	case errors.Is(err, engine.ErrNoPart), errors.Is(err, engine.ErrInvalid):
		return a.fail(classified{err, jsapi.ErrRefused})
	case err != nil:
		return a.fail(err)
	}
	a.applied.Store(uint64(last))
	if a.onApplied != nil {
		a.onApplied(last)
	}
	return nil
}

// fail stops the Appender unless err is nil, and returns the first reason.
func (a *Appender) fail(err error) error {
	if err == nil {
		return nil
	}
	a.stop(err)
	return a.Err()
}

// Settle returns Err, because Append has waited for its entries.
func (a *Appender) Settle(context.Context) error { return a.Err() }

// Applied returns the newest offset that is known to be stored.
func (a *Appender) Applied() geo.Offset { return geo.Offset(a.applied.Load()) }

// Done returns a channel that is closed when the Appender has stopped.
func (a *Appender) Done() <-chan struct{} { return a.running.Done() }

// Err returns the error that has stopped the Appender, or nil.
func (a *Appender) Err() error { return context.Cause(a.running) }

// Close stops the Appender, and waits for a write in progress, whose entries may or may not be stored.
func (a *Appender) Close() error {
	a.stop(jsapi.ErrClosed)
	a.mu.Lock()
	defer a.mu.Unlock()
	return nil
}
