package private

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"sync"
	"sync/atomic"
	"weak"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// storeHook wraps the update handler of a store, which is called after each write and before its acknowledgement.
type storeHook struct {
	next    server.StorageUpdateHandler   // nil for a Raft log
	tracker atomic.Pointer[Tracker]       // nil unless the store is a log's
	written atomic.Pointer[chan struct{}] // closed by the next write; nil without waiters
	last    atomic.Uint64                 // the sequence of the newest message
}

// hooks maps stores to their storeHook. Keys and values are weak, so that a closed store can be collected.
var hooks sync.Map

// hookOf returns the hook of a store, and installs it on first use.
func hookOf(store reflect.Value) (*storeHook, error) {
	defer runtime.KeepAlive(store)
	key := weak.Make((*byte)(store.UnsafePointer()))
	find := func() *storeHook {
		found, _ := hooks.Load(key)
		hook, _ := found.(weak.Pointer[storeHook])
		return hook.Value()
	}
	if h := find(); h != nil {
		return h, nil
	}
	var mu *sync.RWMutex
	var handler *server.StorageUpdateHandler
	var state *server.StreamState
	parts := store.Elem()
	if err := errors.Join(fieldPtr(parts, "mu", &mu), fieldPtr(parts, "scb", &handler), fieldPtr(parts, "state", &state)); err != nil {
		return nil, err
	}
	mu.Lock()
	defer mu.Unlock()
	h := find()
	if h == nil {
		h = &storeHook{next: *handler}
		h.last.Store(state.LastSeq)
		*handler = h.updated
		hooks.Store(key, weak.Make(h))
		runtime.AddCleanup(h, hooks.Delete, any(key))
	}
	return h, nil
}

func (h *storeHook) updated(msgs, bytes int64, seq uint64, subject string) {
	// The store has released its lock.
	if t := h.tracker.Load(); t != nil {
		t.updated(msgs, seq, subject)
	}
	if msgs > 0 { // a write
		h.last.Store(seq)
		if written := h.written.Load(); written != nil && h.written.CompareAndSwap(written, nil) {
			close(*written)
		}
	}
	if h.next != nil {
		h.next(msgs, bytes, seq, subject)
	}
}

// Copy is this server's copy of a stream.
type Copy struct {
	Store server.StreamStore
	// Stopped is closed when the server stops or the copy is removed.
	Stopped <-chan struct{}
	hook    *storeHook
}

// Copy returns the stream's store together with its notifications.
func (s Stream) Copy() (c Copy, err error) {
	if !layoutMatches() {
		return c, ErrUnsupported
	}
	if c.Stopped, err = s.stopped(); err != nil {
		return c, err
	}
	if c.Store, err = s.Store(); err != nil {
		return c, err
	}
	c.hook, err = hookOf(reflect.ValueOf(c.Store))
	return c, err
}

// Written returns a channel that is closed when the next message is stored. Call it before reading the store.
func (c Copy) Written() <-chan struct{} {
	for {
		if written := c.hook.written.Load(); written != nil {
			return *written
		}
		if written := make(chan struct{}); c.hook.written.CompareAndSwap(nil, &written) {
			return written
		}
	}
}

// stopped returns the channel that is closed when the stream stops. It fails if the stream has stopped.
func (s Stream) stopped() (<-chan struct{}, error) {
	found, err := lockedField(s.at, "qch")
	if err != nil {
		return nil, err
	}
	stopped, ok := found.Interface().(chan struct{})
	if !ok {
		return nil, ErrUnsupported
	}
	return stopped, nil
}

// End returns the copy's last offset.
func (c Copy) End() geo.Offset { return EndOf(c.Store) }

// outboundHook returns the address of the size function of the stream's outbound queue, and the lock that guards it.
func (s Stream) outboundHook() (mu *sync.Mutex, size *func(*outbound) uint64, err error) {
	out, err := lockedField(s.at, "outq")
	if err != nil {
		return nil, nil, err
	}
	if out = field(out.Elem(), "ipQueue"); out.Kind() != reflect.Pointer {
		return nil, nil, fmt.Errorf("%w: field outq has no queue", ErrUnsupported)
	}
	size, err = sizeFuncOf[outbound](out, "func(*server.jsPubMsg) uint64")
	err = errors.Join(err, fieldPtr(out.Elem(), "Mutex", &mu))
	return mu, size, err
}
