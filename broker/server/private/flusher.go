package private

import (
	"errors"
	"io/fs"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/internal/sys"
)

// Flusher switches a store from syncing each message to group commit, as the server does for atomic batches. With one
// sync per entry, a replica that is far behind would never catch up. Updating the stream's configuration, as unfencing
// does, restores per-message syncing. A nil Flusher does nothing.
type Flusher struct {
	Store server.StreamStore
	*Policy
	tail *tailSyncer
	// through is the newest offset that is synced.
	through atomic.Uint64
}

// FlusherOf returns nil if the store does not sync every message or the server version is unsupported.
func FlusherOf(store server.StreamStore) *Flusher {
	p, err := PolicyOf(store)
	if err != nil || !p.Always() {
		return nil
	}
	tail, err := tailSyncerOf(store)
	if err != nil {
		return nil
	}
	f := &Flusher{Store: tail, Policy: p, tail: tail}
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
	if err := f.Store.FlushAllPending(); err != nil {
		return err
	}
	f.OnWrite.Store(false)
	f.through.Store(state.LastSeq)
	return nil
}

// End syncs the pending messages, on which the next writer builds, and restores the store's own policy.
func (f *Flusher) End() {
	if f == nil {
		return
	}
	_ = f.Flush(^geo.Offset(0)) // the store keeps the error and returns it to the next writer
	f.mu.Lock()
	defer f.mu.Unlock()
	resetPolicy(f.tail.at)
}

// tailSyncer is a store whose FlushAllPending visits only the blocks that were appended to since its last call. The server's own
// locks every block, so it takes longer as the log grows, and waits for the readers of old blocks.
type tailSyncer struct {
	*Store
	writeErr *error // guarded by Store.mu

	// syncing is the store's, and is acquired before Store.mu. It excludes the server's periodic sync, which marks a block as synced
	// before its fsync has returned.
	syncing *sync.Mutex
	newest  *block // at the last call, or nil; guarded by syncing
}

func tailSyncerOf(store server.StreamStore) (*tailSyncer, error) {
	opened, err := OpenStore(store)
	if err != nil {
		return nil, err
	}
	s := &tailSyncer{Store: opened}
	parts := reflect.ValueOf(store).Elem()
	return s, errors.Join(fieldPtr(parts, "werr", &s.writeErr), fieldPtr(parts, "syncMu", &s.syncing))
}

// FlushAllPending syncs the messages that were stored before the call. After a failed fsync, the store accepts no more writes.
func (s *tailSyncer) FlushAllPending() error {
	s.syncing.Lock()
	defer s.syncing.Unlock()
	blocks, err := s.appended()
	if err != nil || len(blocks) == 0 {
		return err
	}
	for _, b := range blocks {
		if err := b.sync(); err != nil {
			return s.fail(err)
		}
	}
	// Compression may have replaced the file of a full block before it was synced. Its messages are then durable only in the new file.
	if len(blocks) > 1 {
		if err := sys.Fsync(s.files.msgs()); err != nil && !errors.Is(err, fs.ErrNotExist) { // a purge replaces the directory
			return s.fail(err)
		}
	}
	if s.closed.Load() { // its blocks have looked removed
		return server.ErrStoreClosed
	}
	s.newest = blocks[len(blocks)-1]
	return nil
}

// appended returns the blocks from s.newest on, or all if that has been removed.
func (s *tailSyncer) appended() (blocks []*block, err error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, at := range slices.Backward(*s.blocks) {
		if s.newest != nil && at == s.newest.at {
			blocks = append(blocks, s.newest)
			break
		}
		blocks = append(blocks, s.blockAt(at))
	}
	slices.Reverse(blocks)
	return blocks, *s.writeErr
}

func (s *tailSyncer) fail(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	stopWrites(s.at, err)
	return err
}

// sync writes the block's buffered records and syncs its file, unless the block has been removed.
func (b *block) sync() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if *b.closed {
		return nil
	}
	if _, err := flushBlock(b.at); err != nil || !*b.unsynced {
		return err
	}
	if err := syncBlock(b.at); err != nil {
		return err
	}
	*b.unsynced = false
	return nil
}
