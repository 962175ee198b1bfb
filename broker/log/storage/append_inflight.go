package storage

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// A batch ends when it reaches 1/batchShare of the window.
const batchShare = 4

// transport is the method by which a batch is sent.
type transport int

const (
	published transport = iota // as a fast-ingest batch
	proposed                   // to the Raft group, at its leader
)

// batchEntries limits a batch. The ack of proposals is their only sign of progress, so their batches are shorter.
var batchEntries = [...]uint64{published: 500, proposed: 100}

// batch is the unit that one ack covers.
type batch struct {
	transport   transport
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
	blocked  bool        // a sender waits for the window, with nothing partly sent
	reported [2]uint64   // batch and sequence of the server's last report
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

// response is a server response about a batch.
type response struct {
	// Type is "ack" for progress, "gap" or "err" for a failed batch, and empty for the ack of a complete batch.
	Type      string           `json:"type"`
	Count     uint64           `json:"count"`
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
	complete := b.ended && (b.transport == proposed || resp.Count == b.count())
	switch {
	case resp.Type == "ack":
		f.report(number, resp.Seq)
		return 0, nil
	case number < b.number: // a late response for a completed batch
		return 0, nil
	case resp.Error != nil && resp.Type == "err":
		return 0, jsapi.Refusal(f.id.Stream(), b.first+geo.Offset(resp.Seq)-1, resp.Error)
	case resp.Error != nil:
		return 0, jsapi.Refusal(f.id.Stream(), b.first, resp.Error)
	case resp.Type != "":
		return 0, fmt.Errorf("%w: the server is missing entries of the batch that starts at %d", jsapi.ErrRefused, b.first)
	case number != b.number || !complete || resp.Seq != uint64(b.last) || resp.Duplicate:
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

// report records a progress report. A repeated report does not count as progress, because a leader that stores nothing
// still answers pings. The caller must hold f.mu.
func (f *inFlight) report(number, sequence uint64) {
	if now := [2]uint64{number, sequence}; now != f.reported {
		f.reported, f.progress = now, time.Now()
	}
}
