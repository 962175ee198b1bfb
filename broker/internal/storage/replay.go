package storage

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/internal/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// minBacklog is the lag, in entries, from which a Replay reads the store directly.
const minBacklog = 4096

// A Reader involves four goroutines and a connection, which delay producers on a saturated machine. While producers are
// busy, a Replay therefore switches to the store once a Reader returns largeBatch entries at once, and polls it every
// pollInterval.
const (
	largeBatch   = 100
	pollInterval = 10 * time.Millisecond
)

// tailWindow limits the window of a Replay's Reader. A larger backlog is soon read from the store.
const tailWindow = 1 << 20

// Replay is like Reader, but much cheaper for a large backlog, which it reads directly from the in-process store. At
// the log's end it switches to a Reader once producers are not busy. One goroutine may call Next, and any may call
// Close.
type Replay struct {
	log     ReadSource
	window  int
	store   server.StreamStore // nil if it is not accessible
	backlog *backlog           // nil while the Reader is in use
	opened  chan struct{}
	passed  geo.Offset // offset after the Reader's last batch if that was large, otherwise 0

	mu     sync.Mutex // guards the fields below
	reader *Reader
	err    error // why there is no reader
	cancel context.CancelFunc
}

// OpenReplay is like OpenReader, but returns a Replay. window limits its memory use in bytes.
func OpenReplay(ctx context.Context, log ReadSource, from geo.Offset, window int) (*Replay, error) {
	end, err := log.End(ctx)
	if err != nil {
		return nil, err
	}
	r := &Replay{log: log, window: window, store: log.API.Store(log.ID.Stream()), cancel: func() {}}
	if r.store != nil && from > 0 && from+minBacklog <= end {
		r.backlog = r.newBacklog(from, form{log: log})
		return r, r.backlog.form.refresh(ctx)
	}
	r.reader, err = r.open(ctx, from)
	return r, err
}

func (r *Replay) open(ctx context.Context, from geo.Offset) (*Reader, error) {
	window := r.window
	if r.store != nil {
		window = min(window, tailWindow)
	}
	return OpenReader(ctx, r.log, from, window)
}

func (r *Replay) newBacklog(from geo.Offset, f form) *backlog {
	return &backlog{store: r.store, next: from, form: f, batchBytes: max(r.window/(8*pulls), 1)}
}

// Next is like Reader.Next. After an error, open a new Replay.
func (r *Replay) Next(ctx context.Context) ([]entry.Entry, error) {
	reader, err := r.tail()
	if err != nil {
		return nil, err
	}
	if r.passed > 0 && sys.ProducersBusy() {
		r.switchToStore(reader)
	}
	if r.backlog != nil {
		entries, err := r.stored(ctx)
		if len(entries) > 0 || err != nil {
			return entries, err
		}
		r.follow(ctx, r.backlog.next)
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
	entries, err := reader.Next(ctx)
	r.passed = 0
	if len(entries) >= largeBatch {
		last := &entries[len(entries)-1]
		if !r.log.Replica && time.Since(time.Unix(0, last.Kept)) < time.Second {
			sys.NoteProducerWrite(0)
		}
		if r.store != nil {
			r.passed = last.Offset + 1
		}
	}
	return entries, err
}

// stored returns the next entries from the store. At the end it polls while producers are busy, and otherwise returns
// none.
func (r *Replay) stored(ctx context.Context) ([]entry.Entry, error) {
	for {
		entries, err := r.backlog.read()
		if err != nil {
			return nil, r.readError(err)
		}
		if len(entries) > 0 || !sys.ProducersBusy() {
			return entries, nil
		}
		r.backlog.useLoader()
		if !sys.Sleep(ctx, pollInterval) {
			return nil, context.Cause(ctx)
		}
		if _, err := r.tail(); err != nil { // closed meanwhile
			return nil, err
		}
	}
}

// switchToStore closes reader and continues from the store after its last entry.
func (r *Replay) switchToStore(reader *Reader) {
	r.backlog = r.newBacklog(r.passed, reader.form)
	r.backlog.useLoader()
	r.passed = 0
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

// follow opens a Reader for the entries after the backlog. It ignores the cancellation of ctx, which may be only the
// caller's batching timeout.
func (r *Replay) follow(ctx context.Context, from geo.Offset) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jsapi.Timeout)
	r.opened = make(chan struct{})
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		cancel()
		close(r.opened)
		return
	}
	r.cancel = cancel
	go func() {
		defer cancel()
		defer close(r.opened)
		reader, err := r.open(ctx, from)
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
	r.cancel()
	if r.reader != nil {
		return r.reader.Close()
	}
	if r.err == nil {
		r.err = fmt.Errorf("read %s: %w", r.log.ID, jsapi.ErrClosed)
	}
	return nil
}
