package private

import (
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// Flusher switches a store from syncing each message to group commit, as the server does for atomic batches. With one
// sync per entry, a replica that is far behind would never catch up. Updating the stream's configuration, as unfencing
// does, restores per-message syncing. A nil Flusher does nothing.
type Flusher struct {
	Store server.StreamStore
	*Policy
	// through is the newest offset that is synced.
	through atomic.Uint64
}

// FlusherOf returns nil if the store does not sync every message or the server version is unsupported.
func FlusherOf(store server.StreamStore) *Flusher {
	p, err := PolicyOf(store)
	if err != nil || !p.Always() {
		return nil
	}
	f := &Flusher{Store: store, Policy: p}
	f.OnFlush.Store(true) // first, so that one of the two modes is always on
	f.OnWrite.Store(false)
	return f
}

// Flush syncs all stored messages up to through to disk.
func (f *Flusher) Flush(through geo.Offset) error {
	if f == nil || uint64(through) <= f.through.Load() {
		return nil
	}
	var state server.StreamState
	f.Store.FastState(&state)
	f.OnFlush.Store(true) // the stream's configuration may have changed meanwhile
	f.OnWrite.Store(true) // otherwise the index, which can be rebuilt, is synced too
	if err := f.Store.FlushAllPending(); err != nil {
		return err
	}
	f.OnWrite.Store(false)
	f.through.Store(state.LastSeq)
	return nil
}

// End syncs the pending messages, on which the next writer builds, and restores per-message syncing.
func (f *Flusher) End() {
	if f == nil {
		return
	}
	_ = f.Flush(^geo.Offset(0)) // the store keeps the error and returns it to the next writer
	f.OnWrite.Store(true)
	f.OnFlush.Store(false)
}
