package storage

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/internal/broker/jsapi"
)

const (
	// A batch ends when it reaches 1/batchShare of the window.
	batchShare = 4
	// batchEntries limits a batch, whose ack is the only sign of progress.
	batchEntries = 100
)

// batch is the unit that one ack covers: consecutive proposals, or one published entry.
type batch struct {
	number      uint64
	first, last geo.Offset
	bytes       int
	ended       bool // no more entries will be added
}

func (b *batch) count() uint64 { return uint64(b.last-b.first) + 1 }

// inFlight tracks the entries that an Appender has sent but not seen applied, and its fatal error.
type inFlight struct {
	id geo.CommitLog

	mu       sync.Mutex // guards the fields below and all batches
	changed  sync.Cond  // applied, bytes or err changed
	batches  []*batch   // oldest first
	bytes    int        // total size of batches
	applied  geo.Offset
	skipping bool        // fillers are being applied, which are not reported
	progress time.Time   // time of the last progress
	watchdog *time.Timer // runs while entries are in flight
	watching bool
	err      error
	done     chan struct{} // closed when err is set
}

// Applied returns the newest offset that is known to be stored and visible to Readers.
func (f *inFlight) Applied() geo.Offset {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.applied
}

// Done returns a channel that is closed when the Appender has stopped. Err returns the reason.
func (f *inFlight) Done() <-chan struct{} { return f.done }

// Err returns the error that stopped the Appender, or nil.
func (f *inFlight) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// fail stops the Appender and returns its first error.
func (f *inFlight) fail(err error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		f.err = fmt.Errorf("append to %s: %w", f.id, err)
		f.watchdog.Stop()
		close(f.done)
		f.changed.Broadcast()
	}
	return f.err
}

// drain waits until nothing is in flight. An error of ctx does not stop the Appender.
func (f *inFlight) drain(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.err == nil && len(f.batches) > 0 && ctx.Err() == nil {
		f.changed.Wait()
	}
	if f.err == nil && len(f.batches) > 0 {
		return context.Cause(ctx)
	}
	return f.err
}

func (f *inFlight) setSkipping(on bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.skipping = on
}

// isSkipping reports whether fillers are being applied.
func (f *inFlight) isSkipping() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.skipping
}

// startWatchdog starts the watchdog unless it is running. The caller must hold f.mu.
func (f *inFlight) startWatchdog() {
	if !f.watching {
		f.watching = true
		f.progress = time.Now()
		f.watchdog.Reset(ackTimeout / 5)
	}
}

// watch fails the Appender after ackTimeout without progress. The timer stops while nothing is in flight.
func (f *inFlight) watch() {
	f.mu.Lock()
	waiting := len(f.batches) > 0
	silence := time.Since(f.progress)
	f.watching = waiting && f.err == nil
	if f.watching {
		f.watchdog.Reset(ackTimeout / 5)
	}
	f.mu.Unlock()
	if waiting && silence > ackTimeout {
		f.fail(fmt.Errorf("%w: no ack for %v", jsapi.ErrSilent, ackTimeout))
	}
}

// response is the server's reply to the last entry of a batch.
type response struct {
	Seq       uint64           `json:"seq"`
	Duplicate bool             `json:"duplicate"`
	Error     *server.ApiError `json:"error"`
}

// check validates a response against the oldest batch in flight. It returns the newest applied offset, or 0 if that is
// unchanged. An ack with an unexpected sequence is fatal, because the offsets no longer match the origin's.
func (f *inFlight) check(number uint64, resp response) (geo.Offset, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil || len(f.batches) == 0 {
		return 0, nil
	}
	b := f.batches[0]
	switch {
	case number < b.number: // a late response for a completed batch
		return 0, nil
	case resp.Error != nil:
		return 0, jsapi.Refusal(f.id.Stream(), b.first, resp.Error)
	case number != b.number || !b.ended || resp.Seq != uint64(b.last) || resp.Duplicate:
		return 0, fmt.Errorf("%w: offsets %d to %d (batch %d) were acknowledged with sequence %d (batch %d)",
			jsapi.ErrRefused, b.first, b.last, b.number, resp.Seq, number)
	}
	f.progress = time.Now()
	f.batches[0] = nil
	f.batches = f.batches[1:]
	f.bytes -= b.bytes
	f.applied = b.last
	f.changed.Broadcast()
	return b.last, nil
}
