package cursors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

var testPart = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}

// world has what the brokers of a test share: one part, its stored cursors, and the subscriptions. All copies of the part are identical.
type world struct {
	brokers int
	print   func(source, format string, args ...any)

	mu      sync.Mutex    // guards the fields below
	changed chan struct{} // closed and replaced by update

	entries                    []entry.Entry // the entry at offset n has the index n-1
	first                      geo.Offset
	absent, corrupt, explained geo.Ranges
	suspected                  geo.Ranges
	// loads counts the entries that were read whole. cached has their most recent blocks, and cacheMisses counts the others.
	loads, cacheMisses int
	cached             []geo.Block

	batches    [][]byte
	loadedTerm int    // counts the leaders that have loaded them
	writes     string // "stall", "fail", or anything else for success

	subscriptions []*subscription
	leader        string
	stale         string // a deposed leader that has not noticed that
	held, revoked bool
	confirmed     geo.Offset
}

type subscription struct {
	subject geo.Topic
	broker  *fakeBroker // nil for a client
	handler func(subject, reply, header, body []byte)
}

func newWorld(brokers int, print func(source, format string, args ...any)) *world {
	return &world{brokers: brokers, print: print, changed: make(chan struct{}), first: 1, leader: "a", confirmed: math.MaxInt64}
}

func (w *world) lock() (unlock func()) {
	w.mu.Lock()
	return w.mu.Unlock
}

// update applies a change, and wakes the writes that are stalled.
func (w *world) update(change func()) {
	defer w.lock()()
	change()
	close(w.changed)
	w.changed = make(chan struct{})
}

func (w *world) subscribe(s *subscription) (unsubscribe func()) {
	defer w.lock()()
	w.subscriptions = append(w.subscriptions, s)
	return func() {
		defer w.lock()()
		w.subscriptions = slices.DeleteFunc(w.subscriptions, func(other *subscription) bool { return other == s })
	}
}

func (w *world) matching(subject string) []*subscription {
	defer w.lock()()
	return slices.DeleteFunc(slices.Clone(w.subscriptions), func(s *subscription) bool {
		return !s.subject.Matches(subject) || (s.broker != nil && s.broker.crashed())
	})
}

func (w *world) publish(inbox, subject, reply string, header, body []byte) {
	if subject == "" {
		subject = inbox
	}
	for _, s := range w.matching(inbox) {
		s.handler([]byte(subject), []byte(reply), header, body)
	}
}

// fakeBroker is one run of a broker. It implements all interfaces of a Config. After a crash it has no effect on the world.
type fakeBroker struct {
	*world
	Groups // the methods that compare copies are not called, because no message has an ID

	name     string
	service  *Service
	closed   chan struct{} // closed by a crash
	appended chan struct{} // guarded by mu
	turns    atomic.Int64  // since the last line of the script
}

func (b *fakeBroker) crashed() bool { return sys.IsClosed(b.closed) }

// Host and Sender.

type fakeHost struct{ *fakeBroker }

func (fakeHost) Parts() []geo.CommitLog { return []geo.CommitLog{testPart} }
func (fakeHost) Created(context.Context, geo.CommitLog) (time.Time, error) {
	return time.Unix(1, 0), nil
}
func (h fakeHost) Replicated(geo.CommitLog) bool   { return h.brokers > 1 }
func (h fakeHost) Storage(geo.CommitLog) Storage   { return &fakeStorage{fakeBroker: h.fakeBroker} }
func (h fakeHost) Sender() (Sender, error)         { return h, nil }
func (h fakeHost) Subscribers(subject string) int  { return len(h.matching(subject)) }
func (h fakeHost) HasInterest(subject string) bool { return h.Subscribers(subject) > 0 }
func (h fakeHost) Bound(subject, _ string) bool    { return h.HasInterest(subject) }

func (h fakeHost) Elected(geo.CommitLog) bool {
	defer h.lock()()
	return !h.crashed() && (h.leader == h.name || h.stale == h.name)
}

func (h fakeHost) Subscribe(subject string, handler func(subject, reply, header, body []byte)) (func(), error) {
	return h.subscribe(&subscription{geo.Topic(subject), h.fakeBroker, handler}), nil
}

func (h fakeHost) Send(inbox, subject, reply string, header, body []byte) {
	if !h.crashed() {
		h.publish(inbox, subject, reply, header, body)
	}
}

var lastInbox atomic.Uint64

func (h fakeHost) Call(ctx context.Context, subject string, request any) ([]byte, error) {
	if !h.HasInterest(subject) {
		return nil, rpc.ErrNoResponder
	}
	inbox := rpc.InboxPrefix + "." + fmt.Sprint(lastInbox.Add(1))
	replies := make(chan []byte, h.brokers)
	unsubscribe, _ := h.Subscribe(inbox, func(_, _, _, body []byte) { replies <- slices.Clone(body) })
	defer unsubscribe()
	body, _ := json.Marshal(request)
	h.Send(subject, "", inbox, nil, body)
	select {
	case reply := <-replies:
		return reply, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Clients, Groups, part.Stores and part.Reasons.

func (*fakeBroker) CheckInbox(string) error                                    { return nil }
func (*fakeBroker) PullLog(geo.CommitLog, string, string, string, []byte) bool { return false }
func (b *fakeBroker) Expected(id geo.CommitLog, name string) bool              { return b.Held(id, name) }
func (b *fakeBroker) Open(geo.CommitLog) (part.Store, error)                   { return &fakeStore{fakeBroker: b}, nil }

func (b *fakeBroker) Held(geo.CommitLog, string) bool {
	defer b.lock()()
	return b.held
}

func (b *fakeBroker) Revoked(geo.CommitLog, string) bool {
	defer b.lock()()
	return b.revoked
}

func (b *fakeBroker) Deliverable(geo.CommitLog) (geo.Offset, <-chan struct{}) {
	defer b.lock()()
	return b.confirmed, b.changed
}

func (b *fakeBroker) Leads(geo.CommitLog) bool {
	defer b.lock()()
	return b.leader == b.name
}

func (b *fakeBroker) Explained(context.Context, geo.CommitLog) (geo.Ranges, error) {
	defer b.lock()()
	return b.explained, nil
}

func (b *fakeBroker) Suspect(_ geo.CommitLog, offset geo.Offset) {
	defer b.lock()()
	if !b.suspected.Contains(offset) {
		b.suspected = b.suspected.Add(geo.Range{First: offset, Last: offset})
		b.print("damage", "reported at %d", offset)
	}
}

type fakeStorage struct {
	*fakeBroker
	term int // in which it was loaded
}

func (l *fakeStorage) Load(context.Context) ([][]byte, error) {
	defer l.lock()()
	l.loadedTerm++
	l.term = l.loadedTerm
	return slices.Clone(l.batches), nil
}

func (l *fakeStorage) Write(ctx context.Context, batch []byte, isSnapshot bool) error {
	defer l.lock()()
	for l.writes == "stall" && ctx.Err() == nil {
		changed := l.changed
		l.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		l.mu.Lock()
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case l.crashed() || l.writes == "fail":
		return errors.New("the batch was not stored")
	case l.term != l.loadedTerm:
		return jsapi.ErrFenced
	case isSnapshot:
		l.batches = nil
	}
	l.batches = append(l.batches, slices.Clone(batch))
	return nil
}

// fakeStore reads the world's part. Its index has the corrupt entries, and lacks the absent ones.
type fakeStore struct {
	*fakeBroker
	part.Store // the methods that cursors do not call

	loaded entry.Entry // reused, as in a real store
}

// entryBytes is the size that the extent reports for each entry.
const entryBytes = 1000

// maxTurns is far above the number of turns that one line of a script needs.
const maxTurns = 2000

func (s *fakeStore) Closed() <-chan struct{} { return s.closed }

// Appended is called once for each turn of a leader. Without the limit, a busy loop would stop the fake clock for ever.
func (s *fakeStore) Appended() <-chan struct{} {
	if s.turns.Add(1) > maxTurns {
		panic("the leader is in a busy loop")
	}
	defer s.lock()()
	return s.appended
}

func (w *world) extent() geo.Range {
	return geo.Range{First: w.first, Last: geo.Offset(len(w.entries))}
}

func (s *fakeStore) Extent() part.Extent {
	defer s.lock()()
	extent := part.Extent{Range: s.extent(), Absent: s.absent.Intersect(s.extent()).Len()}
	extent.Entries = extent.Len() - extent.Absent
	extent.Bytes = entryBytes * extent.Entries
	return extent
}

func (s *fakeStore) Holes() (geo.Ranges, error) {
	defer s.lock()()
	return s.absent.Intersect(s.extent()), nil
}

func (s *fakeStore) Read(r geo.Range, _ part.Form, yield func(*entry.Entry) bool) error {
	s.noteLoad(geo.BlockOf(r.First))
	return s.read(r, yield)
}

// noteLoad simulates a cache with twice the size of a source's window.
func (w *world) noteLoad(block geo.Block) {
	const cachedBlocks = 2 * windowBytes / entryBytes / geo.BlockSize
	defer w.lock()()
	w.loads++
	if at := slices.Index(w.cached, block); at >= 0 {
		w.cached = slices.Delete(w.cached, at, at+1)
	} else {
		w.cacheMisses++
	}
	w.cached = append(w.cached[max(len(w.cached)+1-cachedBlocks, 0):], block)
}

func (s *fakeStore) read(r geo.Range, yield func(*entry.Entry) bool) error {
	r = r.Intersect(s.Extent().Range)
	for offset := r.First; offset <= r.Last; offset++ {
		if err := s.load(offset); err != nil || !yield(&s.loaded) {
			return err
		}
	}
	return nil
}

func (s *fakeStore) load(offset geo.Offset) error {
	defer s.lock()()
	rest := s.absent.Intersect(geo.Range{First: offset, Last: math.MaxInt64})
	switch {
	case s.crashed():
		return part.ErrClosed
	case rest.Contains(offset):
		return &part.HoleError{Offsets: rest[0]}
	case s.corrupt.Contains(offset):
		return &part.HoleError{Offsets: geo.Range{First: offset, Last: offset}, Corrupt: true}
	}
	s.loaded = s.entries[offset-1]
	return nil
}

func (s *fakeStore) Subjects(r geo.Range, yield func(geo.Offset, string) bool) error {
	return s.read(r, func(e *entry.Entry) bool { return yield(e.Offset, string(e.Subject)) })
}

// search returns the entries of the index that match topics, and the last offset of the part.
func (s *fakeStore) search(topics geo.Topics) (found []entry.Entry, end geo.Offset) {
	defer s.lock()()
	all := len(topics) == 0 || topics[0] == ">"
	for _, e := range s.entries[s.first-1:] {
		if !s.absent.Contains(e.Offset) && (all || topics.Matches(string(e.Subject))) {
			found = append(found, e)
		}
	}
	return found, s.extent().Last
}

func (s *fakeStore) Matching(topics geo.Topics, r geo.Range, limit int) (found part.Matches, _ error) {
	defer s.lock()()
	var offsets, holes []geo.Offset
	for found.Through = r.First - 1; found.Through < min(r.Last, s.extent().Last) && len(offsets) < limit; {
		found.Through++
		switch offset := found.Through; {
		case offset < s.first || s.absent.Contains(offset) || s.corrupt.Contains(offset):
			holes = append(holes, offset)
			found.Corrupt = found.Corrupt || s.corrupt.Contains(offset)
		case topics.Matches(string(s.entries[offset-1].Subject)):
			offsets = append(offsets, offset)
		}
	}
	found.Offsets = geo.RangesOf(offsets)
	found.Holes = geo.RangesOf(holes)
	return found, nil
}

func (s *fakeStore) Last(topics geo.Topics) (geo.Offset, error) {
	if found, _ := s.search(topics); len(found) > 0 {
		return found[len(found)-1].Offset, nil
	}
	return 0, nil
}

func (s *fakeStore) OffsetAt(t time.Time) geo.Offset {
	found, end := s.search(nil)
	if at := slices.IndexFunc(found, func(e entry.Entry) bool { return e.Kept >= t.UnixNano() }); at >= 0 {
		return found[at].Offset
	}
	return end + 1
}

func (s *fakeStore) LastOfEach(topics geo.Topics, through geo.Offset) ([]geo.Offset, error) {
	found, _ := s.search(topics)
	last := map[string]geo.Offset{}
	for _, e := range found {
		if e.Offset <= through {
			last[string(e.Subject)] = e.Offset
		}
	}
	return slices.Sorted(maps.Values(last)), nil
}

func (s *fakeStore) Count(topics geo.Topics, after geo.Offset) (uint64, geo.Offset, error) {
	found, end := s.search(topics)
	found = slices.DeleteFunc(found, func(e entry.Entry) bool { return e.Offset <= after })
	return uint64(len(found)), end, nil
}
