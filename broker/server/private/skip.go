package private

import (
	"reflect"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// Skip skips the offsets in r with a single record, as the server does for its mirrors. The record follows the store's
// sync policy. If r does not follow the stream's end, the error is an *EndError. Skip does nothing for a replicated
// stream; use Writer.Skip.
func (s Stream) Skip(r geo.Range) (done bool, err error) {
	w, err := newWriter(s)
	if err != nil {
		return false, err
	}
	w.mode.RLock()
	defer w.mode.RUnlock()
	w.mu.Lock() // blocks concurrent writes
	defer w.mu.Unlock()
	if w.replicated() {
		return false, nil
	}
	if last := geo.Offset(*w.last); last != r.First-1 {
		return false, &EndError{Offset: r.First, End: last}
	}
	if err := w.store.SkipMsgs(uint64(r.First), r.Len()); err != nil {
		return false, err
	}
	*w.last = uint64(r.Last)
	if hook, err := hookOf(reflect.ValueOf(w.store)); err == nil && hook.tracker.Load() != nil {
		hook.tracker.Load().end.Store(uint64(r.Last)) // the store does not report a skip
	}
	return true, nil
}

// Skip proposes to skip the offsets in r on all copies. End shows when it has been applied, which may never happen once
// leads returns false.
func (w *Writer) Skip(r geo.Range) (leads func() bool, err error) {
	w.mu.RLock()
	raft, term := *w.raft, *w.term
	w.mu.RUnlock()
	leads = func() bool { return raft.Leader() && raft.Term() == term }
	return leads, w.propose(r, func(uint64) []byte {
		return encodeGap(&server.DeleteRange{First: uint64(r.First), Num: r.Len()})
	})
}
