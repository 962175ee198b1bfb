package storage

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"geomq/broker/internal/jsapi"
	"geomq/geo"
)

// inFlight tracks the entries that an Appender has sent but not seen applied, and its fatal error.
type inFlight struct {
	id        geo.CommitLog
	transport transport // set before the first entry is sent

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
func (u *inFlight) Applied() geo.Offset {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.applied
}

// Done returns a channel that is closed when the Appender has stopped. Err returns the reason.
func (u *inFlight) Done() <-chan struct{} { return u.done }

// Err returns the error that stopped the Appender, or nil.
func (u *inFlight) Err() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.err
}

// fail stops the Appender and returns its first error.
func (u *inFlight) fail(err error) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err == nil {
		u.err = fmt.Errorf("append to %s: %w", u.id, err)
		u.watchdog.Stop()
		close(u.done)
		u.changed.Broadcast()
	}
	return u.err
}

// drain waits until nothing is in flight. An error of ctx does not stop the Appender.
func (u *inFlight) drain(ctx context.Context) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	for u.err == nil && len(u.batches) > 0 && ctx.Err() == nil {
		u.changed.Wait()
	}
	if u.err == nil && len(u.batches) > 0 {
		return context.Cause(ctx)
	}
	return u.err
}

func (u *inFlight) setSkipping(on bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.skipping = on
}

// isSkipping reports whether fillers are being applied.
func (u *inFlight) isSkipping() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.skipping
}

// startWatchdog starts the watchdog unless it is running. The caller must hold u.mu.
func (u *inFlight) startWatchdog() {
	if !u.watching {
		u.watching = true
		u.progress = time.Now()
		u.watchdog.Reset(ackTimeout / 5)
	}
}

// check validates a response against the oldest batch in flight. It returns the newest applied offset, or 0 if that is
// unchanged. An ack with an unexpected sequence is fatal, because the offsets no longer match the origin's.
func (u *inFlight) check(number uint64, resp response) (geo.Offset, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err != nil || len(u.batches) == 0 {
		return 0, nil
	}
	b := u.batches[0]
	if resp.Type == "ack" {
		u.report(number, resp.Seq)
		return 0, nil
	}
	if number < b.number {
		return 0, nil // a late response for a completed batch
	}
	stream := u.id.Stream()
	switch {
	case resp.Error != nil && resp.Type == "err":
		return 0, jsapi.Refusal(stream, b.first+geo.Offset(resp.Seq)-1, resp.Error)
	case resp.Error != nil:
		return 0, jsapi.Refusal(stream, b.first, resp.Error)
	case resp.Type != "":
		return 0, fmt.Errorf("%w: the server is missing entries of the batch that starts at %d", jsapi.ErrRefused, b.first)
	case number != b.number || !b.ended || resp.Count != u.transport.acked(b) || resp.Seq != uint64(b.last) || resp.Duplicate:
		return 0, fmt.Errorf("%w: offsets %d to %d (batch %d) were acknowledged as %d entries to sequence %d (batch %d)",
			jsapi.ErrRefused, b.first, b.last, b.number, resp.Count, resp.Seq, number)
	}
	return u.pop(b), nil
}

// pop records that the oldest batch is applied. The caller must hold u.mu.
func (u *inFlight) pop(b *batch) geo.Offset {
	u.progress = time.Now()
	u.batches[0] = nil
	u.batches = u.batches[1:]
	u.bytes -= b.bytes
	u.applied = b.last
	u.changed.Broadcast()
	return b.last
}

// checkProbe handles the response to a probe sent after batch number. The reported last offset must cover all entries
// sent before the probe.
func (u *inFlight) checkProbe(number uint64, resp response) (applied geo.Offset, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.err != nil {
		return 0, nil
	}
	refused := fmt.Errorf("%w: a probe was answered with sequence %d", jsapi.ErrRefused, resp.Seq)
	if resp.Error != nil {
		refused = jsapi.Refusal(u.id.Stream(), u.applied+1, resp.Error)
	}
	var fenced *jsapi.FencedError
	if !errors.As(refused, &fenced) {
		return 0, refused
	}
	for len(u.batches) > 0 && u.batches[0].number <= number {
		b := u.batches[0]
		if fenced.Last < b.last {
			fenced.Offset = fenced.Last + 1
			return 0, fenced
		}
		applied = u.pop(b)
	}
	return applied, nil
}

// report records a progress report. A repeated report does not count as progress, because a leader that stores nothing
// still answers pings. The caller must hold u.mu.
func (u *inFlight) report(number, sequence uint64) {
	if now := [2]uint64{number, sequence}; now != u.reported {
		u.reported, u.progress = now, time.Now()
	}
}
