package storage

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// maxFollowerLag is how many entries a follower's copy may be behind its leader's when a Replay is opened on it.
const maxFollowerLag = 4096

// staleTimeout is how long a Replay waits at a follower that is not following a leader.
const staleTimeout = 5 * time.Second

// Waking up for each entry of a busy log delays producers on a saturated machine. While they are busy, a Replay that has
// read busyEntries since it last waited pauses for busyInterval.
const (
	busyEntries  = 100
	busyInterval = 10 * time.Millisecond
)

// A Replay that has read scanEntries or scanBytes without reaching the log's end bypasses the server's cache.
const scanEntries, scanBytes = 4096, 16 << 20

// Replay is like Reader, but much cheaper, because it reads the in-process store and is woken by its writes. In a
// cluster it uses a Reader if this broker has no current copy, and from an offset that a follower's copy is missing until it
// has reached the log's end. One goroutine may call Next, and any may call Close.
type Replay struct {
	log     ReadSource
	window  int
	local   private.Copy // zero if there is none
	backlog *backlog     // nil while the Reader is in use
	current time.Time    // when the local copy was last seen to be current
	recent  int          // entries read since the last wait
	scanned int          // bytes read from the store
	opened  chan struct{}
	resume  geo.Offset // where to continue from the store once the Reader has reached the end, otherwise 0

	closed context.Context
	close  context.CancelFunc

	mu     sync.Mutex // guards the fields below
	reader *Reader
	err    error // why there is no reader
}

// OpenReplay is like OpenReader, but returns a Replay. window limits its memory use in bytes.
func OpenReplay(ctx context.Context, log ReadSource, from geo.Offset, window int) (*Replay, error) {
	end, err := log.checkStart(ctx, from)
	if err != nil {
		return nil, err
	}
	r := &Replay{log: log, window: window, current: time.Now()}
	r.closed, r.close = context.WithCancel(context.Background())
	if local, ok := log.API.LocalCopy(log.ID.Stream()); ok && local.End()+maxFollowerLag >= end {
		r.local = local
		r.backlog = r.newBacklog(from, form{log: log})
		return r, r.backlog.form.refresh(ctx)
	}
	r.reader, err = OpenReader(ctx, log, from, window)
	return r, err
}

func (r *Replay) newBacklog(from geo.Offset, f form) *backlog {
	return &backlog{store: r.local.Store, next: from, form: f, batchBytes: max(r.window/(8*pulls), 1)}
}

// BypassCache makes the Replay read the local block files where it can, until it reaches the log's end. A slow scan then does not
// keep whole blocks in the server's memory. It must not be called concurrently with Next.
func (r *Replay) BypassCache() {
	if r.backlog == nil {
		return
	}
	if store, err := private.OpenStore(r.local.Store); err == nil { // otherwise it is not a file store
		r.backlog.files = private.NewFileLoader(store)
	}
}

// Next is like Reader.Next. After an error, open a new Replay.
func (r *Replay) Next(ctx context.Context) ([]entry.Entry, error) { return r.next(ctx, true) }

// NextStored is like Next, but returns no entries instead of waiting for some to be written.
func (r *Replay) NextStored(ctx context.Context) ([]entry.Entry, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return r.next(ctx, false)
}

func (r *Replay) next(ctx context.Context, wait bool) ([]entry.Entry, error) {
	reader, err := r.tail()
	if err != nil {
		return nil, err
	}
	if r.resume > 0 {
		r.switchToStore(reader)
	}
	if r.backlog != nil {
		entries, err := r.stored(ctx, wait)
		if !errors.Is(err, errMissingLocally) {
			return entries, err
		}
		r.follow(r.backlog.next)
		r.backlog = nil
	}
	if r.opened != nil {
		select {
		case <-r.opened:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	if reader, err = r.tail(); err != nil {
		return nil, err
	}
	if !wait {
		return reader.NextStored(ctx)
	}
	entries, err := reader.Next(ctx)
	if len(entries) > 0 && r.local.Store != nil {
		if last := entries[len(entries)-1].Offset; last == r.local.End() {
			r.resume = last + 1
		}
	}
	return entries, err
}

// stored returns the next entries of the store.
func (r *Replay) stored(ctx context.Context, wait bool) ([]entry.Entry, error) {
	for {
		written := r.local.Written()
		complete := !wait && r.log.API.Leads(r.log.ID.Stream()) // a follower may not have applied the newest entries
		entries, err := r.backlog.read()
		r.recent += len(entries)
		r.scanned += r.backlog.borrowed.size
		scanning := r.recent >= scanEntries || r.scanned >= scanBytes
		if scanning && r.backlog.loader == nil && r.backlog.files == nil {
			r.BypassCache()
		}
		switch {
		case err != nil:
			return nil, r.readError(err)
		case len(entries) > 0 || complete:
			return entries, nil
		case !wait || r.stale():
			return nil, errMissingLocally
		}
		r.backlog.useLoader()
		if err := r.await(ctx, written); err != nil {
			return nil, err
		}
	}
}

// stale reports whether the local copy has not been current for staleTimeout.
func (r *Replay) stale() bool {
	if r.log.API.Standalone || time.Since(r.current) < time.Second {
		return false
	}
	if _, ok := r.log.API.LocalCopy(r.log.ID.Stream()); ok {
		r.current = time.Now()
	}
	return time.Since(r.current) > staleTimeout
}

// maxIdleBuffer is the number of bytes that a Replay may keep allocated while its log is idle.
const maxIdleBuffer = 16 << 10

// await waits for a write, or until it has released a large buffer, or in a cluster until the copy must be checked again.
func (r *Replay) await(ctx context.Context, written <-chan struct{}) error {
	if r.recent >= busyEntries && sys.ProducersBusy() && !sys.Sleep(ctx, busyInterval) {
		return context.Cause(ctx)
	}
	r.recent = 0
	var recheck <-chan time.Time
	if !r.log.API.Standalone || cap(r.backlog.borrowed.bytes) > maxIdleBuffer {
		recheck = time.After(sys.UntilTick(staleTimeout / 2))
	}
	select {
	case <-written:
	case <-recheck:
		r.backlog.borrowed = segment{}
		r.backlog.msg = server.StoreMsg{}
	case <-r.local.Stopped:
		return r.readError(server.ErrStoreClosed)
	case <-r.closed.Done():
		return fmt.Errorf("read %s: %w", r.log.ID, jsapi.ErrClosed)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// switchToStore closes reader and continues from the store after its last entry.
func (r *Replay) switchToStore(reader *Reader) {
	r.backlog, r.resume = r.newBacklog(r.resume, reader.form), 0
	r.mu.Lock()
	r.reader = nil
	r.mu.Unlock()
	reader.Close()
}

func (r *Replay) tail() (*Reader, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.reader, r.err
}

func (r *Replay) readError(err error) error {
	if !errors.Is(err, entry.ErrStored) {
		err = fmt.Errorf("%w: %w", ErrReader, err)
	}
	return fmt.Errorf("read %s: %w", r.log.ID, err)
}

// follow opens a Reader in the background, because the context of Next may be only the caller's batching timeout.
func (r *Replay) follow(from geo.Offset) {
	ctx, cancel := context.WithTimeout(r.closed, jsapi.Timeout)
	r.opened = make(chan struct{})
	go func() {
		defer cancel()
		defer close(r.opened)
		reader, err := OpenReader(ctx, r.log, from, r.window)
		r.mu.Lock()
		defer r.mu.Unlock()
		switch {
		case r.err == nil:
			r.reader, r.err = reader, err
		case err == nil: // closed meanwhile
			reader.Close()
		}
	}()
}

// Close is like Reader.Close.
func (r *Replay) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.close()
	if r.reader != nil {
		return r.reader.Close()
	}
	if r.err == nil {
		r.err = fmt.Errorf("read %s: %w", r.log.ID, jsapi.ErrClosed)
	}
	return nil
}
