package shard

import (
	"encoding/json"
	"slices"
	"sync/atomic"
	"time"

	"geomq/geo"
)

const (
	// maxBatchBytes is the size after which a batch takes no further record.
	maxBatchBytes = 1 << 20
	// maxSpareBatches is the number of applied batches whose memory is kept for reuse.
	maxSpareBatches = 4
)

// Writer adds records to a shard's WAL during one term of leadership. It sees the shard as it will be once they are all applied, so
// a record that it has accepted applies without error.
//
// Except for Done, its methods and those of its Tails need its lock. A caller checks Err before it adds anything, and learns of
// the outcome through After.
type Writer struct {
	shard     *Shard
	term      uint64
	done      chan struct{}
	peersFull atomic.Bool

	err error
	// batches are those that are not applied yet, oldest first. The first inFlight have been proposed.
	batches  []*batch
	inFlight int
	spare    []*batch
	// completed is the number of batches that have been applied.
	completed uint64
	queued    int
	// tails has the parts that have been looked up or created. A removed one is nil.
	tails    map[geo.CommitLog]*Tail
	nextPart uint64

	compressed []byte // used by the loop
}

// batch is a batch with what depends on it.
type batch struct {
	encoder
	// running is the Tail whose append is the last record, or nil.
	running *Tail
	// appends has, for each append, its Tail and its last offset.
	appends []appended
	after   []func(error)
	// counted is the part of data that is included in Writer.queued.
	counted int
	// imported is the part of data that consists of stored chunks.
	imported int
	// hasLazy is set if it has a record of which Config.Lazy defers the sync, and mustSync if it has another one.
	hasLazy, mustSync bool
}

// note records whether a record has to be synced before it is committed.
func (b *batch) note(lazy bool) {
	b.hasLazy = b.hasLazy || lazy
	b.mustSync = b.mustSync || !lazy
}

type appended struct {
	tail *Tail
	last geo.Offset
}

// Lead begins a term of leadership. Every entry of the WAL must have been applied, and the last one must be of this term.
func (s *Shard) Lead(term uint64) {
	s.writer.Store(&Writer{shard: s, term: term, done: make(chan struct{}), tails: map[geo.CommitLog]*Tail{}, nextPart: s.nextPart})
	s.changed.Notify()
}

// Resign ends the term of leadership, if there is one. Whatever waits for a batch receives ErrUnknown.
func (s *Shard) Resign() {
	w := s.writer.Swap(nil)
	if w == nil {
		return
	}
	s.mu.Lock()
	abandoned := w.batches
	w.batches = nil
	w.inFlight = 0
	w.err = ErrNotLeader
	s.mu.Unlock()
	close(w.done)
	for _, b := range abandoned {
		for _, done := range b.after {
			done(ErrUnknown)
		}
	}
	s.changed.Notify()
}

// Writer returns the Writer of the current term, or nil if this broker does not lead the shard.
func (s *Shard) Writer() *Writer { return s.writer.Load() }

// Lock locks the Writer. The shard cannot apply a batch meanwhile.
func (w *Writer) Lock() { w.shard.mu.Lock() }

// Unlock unlocks the Writer, and has the new records proposed.
func (w *Writer) Unlock() {
	waiting := len(w.batches) > w.inFlight
	w.shard.mu.Unlock()
	if waiting {
		w.shard.Wake()
	}
}

// Done returns a channel that is closed when the term has ended.
func (w *Writer) Done() <-chan struct{} { return w.done }

// Err returns ErrNotLeader once the term has ended, or Drain has been called.
func (w *Writer) Err() error { return w.err }

// Drain makes the Writer refuse further records, and reports whether all earlier ones have been applied.
func (w *Writer) Drain() bool {
	w.err = ErrNotLeader
	return len(w.batches) == 0
}

// Full reports whether this broker's disk, or those of its peers, are so full that producers must be refused.
func (w *Writer) Full() bool { return w.shard.IsDiskFull() || w.peersFull.Load() }

// SetPeersFull says whether a commit depends on a peer whose disk is full. It needs no lock.
func (w *Writer) SetPeersFull(full bool) { w.peersFull.Store(full) }

// Queued returns the size of the batches that are not applied yet.
func (w *Writer) Queued() int {
	if n := len(w.batches); n > 0 {
		return w.queued + len(w.batches[n-1].data) - w.batches[n-1].counted
	}
	return w.queued
}

// Batch returns the number of the batch to which After would add.
func (w *Writer) Batch() uint64 {
	return w.completed + uint64(max(len(w.batches), w.inFlight+1))
}

// After calls done once everything that has been added so far is committed and applied, or with ErrUnknown if the term ends first.
// It causes a commit even if nothing has been added, which proves that this broker was still the leader. The calls are in order, on
// the shard's loop and without the lock. They must not block.
func (w *Writer) After(done func(error)) {
	b := w.newest()
	b.after = append(b.after, done)
}

// Sync makes the next call of After also wait until all earlier records are on disk, even those of lazy parts.
func (w *Writer) Sync() { w.newest().note(false) }

// newest returns the last batch, which has not been proposed.
func (w *Writer) newest() *batch {
	if len(w.batches) == w.inFlight {
		w.addBatch()
	}
	return w.batches[len(w.batches)-1]
}

// mustSync reports whether the batches in flight have to be synced before they are committed. The caller does not hold the lock.
func (w *Writer) mustSync() bool {
	w.shard.mu.Lock()
	defer w.shard.mu.Unlock()
	return slices.ContainsFunc(w.batches[:w.inFlight], func(b *batch) bool { return b.mustSync || !b.hasLazy })
}

// open returns the batch that takes the next record.
func (w *Writer) open() *batch {
	if n := len(w.batches); n == w.inFlight || len(w.batches[n-1].data) >= maxBatchBytes {
		w.addBatch()
	}
	return w.batches[len(w.batches)-1]
}

func (w *Writer) addBatch() {
	w.queued = w.Queued()
	if n := len(w.batches); n > 0 {
		w.batches[n-1].counted = len(w.batches[n-1].data)
	}
	b := new(batch)
	if n := len(w.spare); n > 0 {
		b = w.spare[n-1]
		w.spare = w.spare[:n-1]
	}
	b.reset()
	w.batches = append(w.batches, b)
}

func (w *Writer) add(k kind, part uint64, payload []byte) { w.addLazy(k, part, payload, false) }

func (w *Writer) addLazy(k kind, part uint64, payload []byte, lazy bool) {
	b := w.open()
	b.add(k, part, payload)
	if k == kindImport {
		b.imported += len(payload)
	}
	b.running = nil
	b.note(lazy)
}

func (w *Writer) addJSON(k kind, part uint64, payload any) {
	data, _ := json.Marshal(payload) // it is plain data
	w.add(k, part, data)
}

// Tail returns a part, or nil if there is none with that ID.
func (w *Writer) Tail(id geo.CommitLog) *Tail {
	t, known := w.tails[id]
	if p := w.shard.byID[id]; !known && p != nil {
		t = &Tail{writer: w, info: p.Info, last: p.log.Last()}
		t.info.LastID = slices.Clone(p.LastID)
		w.tails[id] = t
	}
	return t
}

// Create adds an empty part.
func (w *Writer) Create(id geo.CommitLog, cfg Config, now time.Time) error {
	if w.Tail(id) != nil {
		return ErrExists
	}
	w.create(definition{ID: id, Created: now, Config: cfg})
	return nil
}

func (w *Writer) create(def definition) {
	w.addJSON(kindCreate, w.nextPart, def)
	w.tails[def.ID] = &Tail{writer: w, info: Info{ID: def.ID, Number: w.nextPart, Created: def.Created, Config: def.Config, Move: def.Move}}
	w.nextPart++
}

// Propose returns the next batch as an entry's data, or nil. The entries must enter the WAL in this order, in the Writer's term. It
// returns nil while limit batches are in flight, and while the shard is behind with its checkpoints.
func (s *Shard) Propose(limit int) []byte {
	w := s.writer.Load()
	if w == nil || s.Behind() {
		return nil
	}
	s.mu.Lock()
	if w.inFlight == len(w.batches) || w.inFlight >= limit {
		s.mu.Unlock()
		return nil
	}
	b := w.batches[w.inFlight]
	w.inFlight++
	s.mu.Unlock()
	if b.imported > len(b.data)/2 { // chunks are compressed already
		return slices.Clone(b.data)
	}
	if cap(w.compressed) > maxScratch {
		w.compressed = nil
	}
	return compress(b.data, &w.compressed)
}

// oldest returns the batch of a committed entry if this Writer has proposed it. Only one leader creates entries in a term, so
// those with data are its batches, in their order. w may be nil.
func (w *Writer) oldest(term uint64, data []byte) *batch {
	if w == nil || term != w.term || len(data) == 0 {
		return nil
	}
	w.shard.mu.Lock()
	defer w.shard.mu.Unlock()
	return w.batches[0]
}

// complete ends the oldest batch, which has been applied.
func (w *Writer) complete() {
	w.shard.mu.Lock()
	b := w.batches[0]
	w.batches = slices.Delete(w.batches, 0, 1)
	w.inFlight--
	w.completed++
	w.queued -= b.counted
	for _, a := range b.appends {
		a.tail.applied(a.last)
	}
	w.shard.mu.Unlock()

	for _, done := range b.after {
		done(nil)
	}
	clear(b.after)
	clear(b.appends)
	*b = batch{encoder: b.encoder, appends: b.appends[:0], after: b.after[:0]}
	w.shard.mu.Lock()
	defer w.shard.mu.Unlock()
	if cap(b.data) <= maxScratch && len(w.spare) < maxSpareBatches {
		w.spare = append(w.spare, b)
	}
}
