package private

import (
	"errors"
	"fmt"
	"sync"
	"time"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/geo/entry"
)

// Entries are stored with the function that the server uses for followers and mirrors, which takes an explicit sequence
// and timestamp. Entries therefore need no header for these and keep their age.

// ErrNotLeader is returned for a change of a replicated stream or consumer that another broker leads.
var ErrNotLeader = errors.New("another broker leads the stream")

// EndError reports an entry that does not follow the stream's last offset.
type EndError struct{ Offset, End geo.Offset }

func (e *EndError) Error() string {
	return fmt.Sprintf("the stream ends at %d: offset %d was refused", e.End, e.Offset)
}

// Form defines how a stream stores an entry.
type Form interface {
	// Stored returns the stored form of e, which is valid until the next call.
	Stored(e *entry.Entry) (subject, header, body []byte)
	// TakenAt returns the ingest subject for a message that is stored under subject.
	TakenAt(subject []byte) string
}

// Writer writes to a single-copy stream (Write) or a replicated one that this server leads (Propose). It is not safe
// for concurrent use.
type Writer struct {
	stream unsafe.Pointer
	store  server.StreamStore
	blocks *blockWriter // nil if entries are written individually
	newest int64        // timestamp of the last entry; timestamps never decrease within a stream

	// The stream's locks are acquired in the order of their declaration.
	mode      *sync.RWMutex // read-locked during a write, so that the stream does not change between one copy and several
	isolation *sync.RWMutex // excludes other writes, purges and deletions

	mu     *sync.RWMutex // guards the fields below
	last   *uint64       // last stored sequence
	active *bool         // the stream accepts messages
	cfg    *server.StreamConfig
	raft   *server.RaftNode
	local  *bool // writes bypass raft, because the number of copies is changing from or to one
	term   *uint64

	clMu     *sync.Mutex // guards the fields below
	proposed *uint64     // last proposed sequence, including failed proposals
	failed   *uint64     // messages that were refused when they were applied; a single copy counts them too
}

// WriterOf returns a Writer for a stream.
func WriterOf(s *server.Server, account, stream string) (*Writer, error) {
	found, err := StreamOf(s, account, stream)
	if err != nil {
		return nil, err
	}
	w, err := newWriter(found)
	if err != nil {
		return nil, err
	}
	if w.Replicated() && !w.leads() {
		return nil, ErrNotLeader
	}
	return w, nil
}

func newWriter(s Stream) (w *Writer, err error) {
	w = &Writer{stream: s.at.UnsafePointer()}
	if w.store, err = s.Store(); err != nil {
		return nil, err
	}
	parts := s.at.Elem()
	err = errors.Join(fieldPtr(parts, "mu", &w.mu), fieldPtr(parts, "lseq", &w.last), fieldPtr(parts, "active", &w.active),
		fieldPtr(parts, "cfg", &w.cfg), fieldPtr(parts, "node", &w.raft), fieldPtr(parts, "term", &w.term),
		fieldPtr(parts, "clMu", &w.clMu), fieldPtr(parts, "clseq", &w.proposed), fieldPtr(parts, "clfs", &w.failed),
		fieldPtr(parts, "writeMu", &w.mode), fieldPtr(parts, "isolateMu", &w.isolation), fieldPtr(parts, "local", &w.local))
	return w, err
}

// EnableBatching makes Write store many entries per file write. Form
// may add at most added bytes to an entry. After an error, entries are written individually.
func (w *Writer) EnableBatching(added int) (err error) {
	w.blocks, err = blockWriterOf(w.store, added)
	return err
}

// Replicated reports whether the stream must be written through Raft.
func (w *Writer) Replicated() bool {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.replicated()
}

// replicated is Replicated for a caller that holds w.mu.
//
// A restarted broker loads its copies from disk, and attaches them to their Raft groups only later. In between, only the
// configuration shows that a copy is not the only one. An entry that is written to it directly would be missing from the
// others, and this copy would skip the entry that the group commits at that offset.
func (w *Writer) replicated() bool {
	if *w.raft == nil {
		return w.cfg.Replicas > 1
	}
	return !*w.local
}

// leads reports whether this broker leads the stream.
func (w *Writer) leads() bool {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return *w.raft != nil && *w.active && (*w.raft).Leader()
}

// Store returns the stream's store.
func (w *Writer) Store() server.StreamStore { return w.store }

// timestamp returns the time with which an entry is stored.
func (w *Writer) timestamp(e *entry.Entry, now int64) int64 {
	if e.Kept > 0 {
		now = min(now, e.Kept)
	}
	w.newest = max(w.newest, now)
	return w.newest
}

// End returns the stream's last offset.
func (w *Writer) End() geo.Offset { return EndOf(w.store) }

// EndOf returns a store's last offset.
func EndOf(store server.StreamStore) geo.Offset {
	var state server.StreamState
	store.FastState(&state)
	return geo.Offset(state.LastSeq)
}

// Write stores entries in a single-copy stream. After an error, those before the offset in the error are stored.
func (w *Writer) Write(form Form, entries []entry.Entry) error {
	w.mode.RLock()
	defer w.mode.RUnlock()
	w.isolation.Lock()
	defer w.isolation.Unlock()
	first, now := entries[0].Offset, time.Now().UnixNano()
	if end := w.End(); end != first-1 || w.Replicated() { // an empty stream would accept any first sequence
		return &EndError{Offset: first, End: end}
	}
	// The server subtracts its count of refusals from an explicit sequence. That count is stable while w.isolation is held.
	w.clMu.Lock()
	failed := *w.failed
	w.clMu.Unlock()
	for len(entries) > 0 {
		// The stream validates the first entry, and the following ones go directly to the store.
		e := &entries[0]
		subject, header, body := form.Stored(e)
		previous := uint64(e.Offset) - 1 + failed
		err := storeMsg(w.stream, form.TakenAt(subject), "", header, body, previous, w.timestamp(e, now), nil, true, false)
		if err != nil {
			return w.refused(e.Offset, err)
		}
		taken, err := w.blocks.append(w, form, entries[1:], now)
		if err != nil {
			return w.refused(e.Offset+1, err)
		}
		entries = entries[1+taken:]
	}
	return nil
}

// refused returns the error for a rejected entry.
func (w *Writer) refused(offset geo.Offset, err error) error {
	if end := w.End(); end != offset-1 {
		return &EndError{Offset: offset, End: end}
	}
	return fmt.Errorf("offset %d: %w", offset, err)
}

// Propose proposes an entry to the stream's Raft group. The leader acknowledges at reply.
func (w *Writer) Propose(form Form, e *entry.Entry, reply string) error {
	subject, header, body := form.Stored(e)
	return w.propose(geo.Range{First: e.Offset, Last: e.Offset}, func(before uint64) []byte {
		return encodeMsg(form.TakenAt(subject), reply, header, body, before, w.timestamp(e, time.Now().UnixNano()), false)
	})
}

// propose proposes a record that covers the offsets in r. record receives the last proposed sequence.
func (w *Writer) propose(r geo.Range, record func(before uint64) []byte) error {
	w.mode.RLock()
	defer w.mode.RUnlock()
	w.mu.RLock()
	raft := *w.raft
	local := *w.local
	last := *w.last
	term := *w.term
	active := *w.active
	w.clMu.Lock() // before the stream can advance
	defer w.clMu.Unlock()
	w.mu.RUnlock()
	if raft == nil || local || !active || !raft.Leader() {
		return ErrNotLeader
	}
	if *w.proposed == 0 || *w.proposed < last+*w.failed {
		*w.proposed = last + *w.failed
	}
	if end := *w.proposed - *w.failed; end != uint64(r.First)-1 {
		return &EndError{Offset: r.First, End: geo.Offset(end)}
	}
	if err := raft.Propose(term, record(*w.proposed)); err != nil {
		return fmt.Errorf("offset %d: %w", r.First, err)
	}
	*w.proposed += r.Len()
	return nil
}
