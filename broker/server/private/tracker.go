package private

import (
	"errors"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// Bounds are the offsets that a stream's files must have, unless they were deleted or skipped.
type Bounds struct {
	// Floor is the lowest offset that retention has not removed, and FloorBlock the number of the file that has it.
	Floor      geo.Offset
	FloorBlock uint32
	// End is the last offset that was written, and EndBlock the number of the newest file.
	End      geo.Offset
	EndBlock uint32
}

// A BoundsObserver is notified by the goroutine that changes a store. That goroutine may hold the stream's lock.
type BoundsObserver interface {
	// FloorMoved is called when retention may have removed the oldest file, or is about to.
	FloorMoved()
	// EndSynced is called when a store that syncs each write has stored messages up to end, before they are acknowledged.
	EndSynced(end geo.Offset)
	// EndReused is called when a message was stored at an offset that had been used. The message has been removed again. The
	// stream processes nothing afterwards, so the server must be restarted.
	EndReused(offset, end geo.Offset)
}

// A Tracker follows the writes and removals of a stream's store. The store derives its first and last sequence from its files, so a
// damaged file changes them just as retention or a rollback would. The Tracker distinguishes these.
type Tracker struct {
	*Store
	stream   Stream
	hook     *storeHook
	policy   *Policy
	observer BoundsObserver

	end           atomic.Uint64 // the sequence of the last write
	removed       atomic.Uint64 // the sequence of the last removal
	floorBlockEnd atomic.Uint64 // the last sequence of the oldest file, as of the last call of Bounds

	streamMu *sync.RWMutex    // guards the fields below; acquired before the store's
	accepted *uint64          // the stream's own record of its last sequence
	raft     *server.RaftNode // nil for a single copy
}

// NewTracker returns a Tracker for a stream's store, which has not been started.
func NewTracker(stream Stream, observer BoundsObserver) (*Tracker, error) {
	found, err := stream.Store()
	if err != nil {
		return nil, err
	}
	t := &Tracker{stream: stream, observer: observer}
	if t.Store, err = OpenStore(found); err != nil {
		return nil, err
	}
	if t.policy, err = PolicyOf(found); err != nil {
		return nil, err
	}
	parts := stream.at.Elem()
	if err := errors.Join(fieldPtr(parts, "mu", &t.streamMu), fieldPtr(parts, "lseq", &t.accepted), fieldPtr(parts, "node", &t.raft)); err != nil {
		return nil, err
	}
	t.hook, err = hookOf(reflect.ValueOf(found))
	return t, err
}

// Start begins to follow the store, in place of an earlier Tracker.
func (t *Tracker) Start() {
	t.streamMu.RLock()
	defer t.streamMu.RUnlock()
	t.end.Store(*t.accepted)
	t.hook.tracker.Store(t)
}

// Closed reports whether the store has been closed.
func (t *Tracker) Closed() bool { return t.closed.Load() }

// End returns the offset of the last write. It takes no lock.
func (t *Tracker) End() geo.Offset { return geo.Offset(t.end.Load()) }

// Bounds returns the store's current bounds, and the last offset of its oldest file.
//
// The store removes a file together with its last message, and reports that afterwards. If the process is killed in between, the file
// would look lost. The floor is therefore one offset ahead while retention has left a single message in the file.
func (t *Tracker) Bounds() (b Bounds, floorBlockEnd geo.Offset) {
	pollRLock(t.mu)
	defer t.mu.RUnlock()
	b.Floor = geo.Offset(t.state.FirstSeq)
	b.End = max(geo.Offset(t.state.LastSeq), t.End())
	newest := len(*t.blocks) - 1
	if newest < 0 {
		return b, 0
	}
	i := min(t.search(t.state.FirstSeq), newest)
	oldest := t.block(i)
	b.FloorBlock = oldest.number
	b.EndBlock = t.block(newest).number
	last := oldest.last.load()
	if i < newest && t.state.FirstSeq == last && t.removed.Load()+1 == last {
		b.Floor++
	}
	t.floorBlockEnd.Store(last)
	return b, geo.Offset(last)
}

// updated is called after each write or removal. seq is 0 if several messages were removed. subject is empty for a blockWriter, whose
// sequences the store has verified.
func (t *Tracker) updated(messages int64, seq uint64, subject string) {
	switch {
	case messages < 0:
		t.removed.Store(seq)
		if seq == 0 || seq+1 >= t.floorBlockEnd.Load() {
			t.observer.FloorMoved()
		}
	case messages > 0 && seq <= t.end.Load() && subject != "":
		t.rewritten(seq)
	case messages > 0:
		t.end.Store(seq)
		if t.policy.OnWrite.Load() {
			t.observer.EndSynced(geo.Offset(seq))
		}
	}
}

// rewritten handles a write at a sequence that is not above the previous one. Raft causes that when it truncates a copy, and the
// stream then lowers its own last sequence too. Otherwise the store has truncated a corrupt file without a warning, and RestoreEnd has
// not been called in time.
//
// The server acknowledges the message as soon as the handler returns, and accepts no error from it. The goroutine is therefore
// ended. It holds the stream's lock, which the server releases in a deferred call.
func (t *Tracker) rewritten(seq uint64) {
	if *t.raft != nil || seq > *t.accepted {
		t.end.Store(seq)
		return
	}
	_, _ = t.RemoveMsg(seq) // otherwise the link reports a conflict
	t.observer.EndReused(geo.Offset(seq), geo.Offset(*t.accepted))
	runtime.Goexit()
}

// RestoreEnd skips the offsets that the store has dropped from its end, so that they become a hole, and returns them.
func (t *Tracker) RestoreEnd() (geo.Range, error) {
	t.streamMu.Lock() // blocks writes
	defer t.streamMu.Unlock()
	t.mu.RLock()
	lost := geo.Range{First: geo.Offset(t.state.LastSeq + 1), Last: geo.Offset(*t.accepted)}
	reported := *t.lost != nil && slices.Contains((*t.lost).Msgs, *t.accepted)
	t.mu.RUnlock()
	// Raft may be truncating a copy right now.
	if lost.Len() == 0 || (*t.raft != nil && !reported) {
		t.end.Store(uint64(lost.First - 1))
		return geo.Range{First: 1}, nil
	}
	return lost, t.SkipMsgs(uint64(lost.First), lost.Len())
}
