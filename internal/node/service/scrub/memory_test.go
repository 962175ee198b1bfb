package scrub

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/mirror"
)

var orders = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}

// memory is an in-memory log.
type memory struct {
	mu        sync.Mutex
	first     geo.Offset
	last      geo.Offset
	entries   map[geo.Offset]entry.Entry
	broken    map[geo.Offset]bool // can't be decoded
	seals     map[geo.Block]geo.Seal
	lostSeals map[geo.Block]bool // can't be read
	deletions []geo.Deletion
	batch     func() int
	read      []geo.Offset // start offsets of readers
	down      error        // simulated broker error
	readOnly  error        // returned by Replace
	replaced  []geo.Offset
}

// list returns n entries, one second apart.
func list(n int, size int) []entry.Entry {
	r := rand.New(rand.NewPCG(7, 7))
	entries := make([]entry.Entry, n)
	for i := range entries {
		body := make([]byte, size)
		for j := range body {
			body[j] = byte(r.Uint32())
		}
		entries[i] = entry.Entry{Offset: geo.Offset(i) + 1, Time: int64(i) * int64(time.Second), Subject: []byte("orders.new"), Body: body}
	}
	return entries
}

// logOf returns a log of entries with its complete blocks sealed.
func logOf(entries []entry.Entry) *memory {
	m := &memory{first: 1, last: geo.Offset(len(entries)), entries: make(map[geo.Offset]entry.Entry, len(entries)), broken: map[geo.Offset]bool{},
		seals: map[geo.Block]geo.Seal{}, lostSeals: map[geo.Block]bool{}}
	var h entry.Hasher
	var digests []entry.Digest
	for i := range entries {
		e := &entries[i]
		m.entries[e.Offset] = e.Clone()
		if digests = append(digests, h.Entry(e)); len(digests) == geo.BlockSize {
			block := geo.BlockOf(e.Offset)
			m.seals[block] = geo.Seal{Block: block, Digest: entry.Combine(digests)}
			digests = digests[:0]
		}
	}
	return m
}

func (m *memory) change(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *memory) flip(offsets ...geo.Offset) {
	m.change(func() {
		for _, o := range offsets {
			e := m.entries[o]
			e = e.Clone()
			e.Subject[0] ^= 1
			m.entries[o] = e
		}
	})
}

func (m *memory) lose(r geo.Range) {
	m.change(func() {
		for o := r.First; o <= r.Last; o++ {
			delete(m.entries, o)
		}
	})
}

func (m *memory) repair(entries []entry.Entry) {
	m.change(func() {
		clear(m.broken)
		for i := range entries {
			m.entries[entries[i].Offset] = entries[i].Clone()
		}
	})
}

// Repair restores nothing, so the Scrubber has to fetch the block.
func (m *memory) Repair(context.Context, geo.Range) {}

func (m *memory) Replace(_ context.Context, entries []entry.Entry) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.readOnly != nil {
		return m.readOnly
	}
	for _, e := range entries {
		m.entries[e.Offset] = e
		delete(m.broken, e.Offset)
		m.replaced = append(m.replaced, e.Offset)
	}
	return nil
}

func (m *memory) Extent(context.Context) (geo.Extent, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return geo.Extent{First: m.first, Last: m.last, Entries: uint64(len(m.entries)), Epochs: geo.FirstEpochs()}, m.down
}

func (m *memory) Seals(_ context.Context, first, last geo.Block) (seals []geo.Seal, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for block := first; block <= last; block++ {
		if m.lostSeals[block] {
			return nil, fmt.Errorf("the seal of block %d is damaged", block)
		}
		if seal, ok := m.seals[block]; ok {
			seals = append(seals, seal)
		}
	}
	return seals, m.down
}

func (m *memory) Unsealed(context.Context) (geo.Block, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := geo.Block(0)
	for block := range m.seals {
		next = max(next, block+1)
	}
	return next, nil
}

func (m *memory) PutSeal(context.Context, geo.Seal) error {
	return errors.New("scrubbing writes no seals")
}

func (m *memory) Deletions(_ context.Context, after uint64) ([]geo.Deletion, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.deletions[min(after, uint64(len(m.deletions))):], nil
}

func (m *memory) Read(_ context.Context, from geo.Offset) (mirror.Reader, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.read = append(m.read, from)
	return &memoryReader{log: m, next: max(from, m.first)}, m.down
}

type memoryReader struct {
	log      *memory
	next     geo.Offset
	borrowed []entry.Entry
}

func (r *memoryReader) Next(ctx context.Context) ([]entry.Entry, error) {
	for i := range r.borrowed { // invalidate the previous batch
		r.borrowed[i].Body, r.borrowed[i].Subject = nil, []byte("invalid")
	}
	r.log.mu.Lock()
	size := 100
	if r.log.batch != nil {
		size = r.log.batch()
	}
	r.borrowed = r.borrowed[:0]
	for ; r.next <= r.log.last && len(r.borrowed) < size; r.next++ {
		if r.log.broken[r.next] {
			break
		}
		if e, ok := r.log.entries[r.next]; ok {
			r.borrowed = append(r.borrowed, e)
		}
	}
	stuck := r.log.broken[r.next]
	r.log.mu.Unlock()
	switch {
	case len(r.borrowed) > 0:
		return r.borrowed, nil
	case stuck:
		return nil, fmt.Errorf("%w: offset %d", entry.ErrStored, r.next)
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func (r *memoryReader) Close() error { return nil }

// others is a Fetcher over in-memory logs, by region.
type others map[geo.Region]*memory

var errCut = errors.New("the connection was cut")

func (o others) Fetch(ctx context.Context, holder geo.Region, r geo.Range, each func([]entry.Entry) error) error {
	log := o[holder]
	if log == nil {
		return errCut
	}
	reader, _ := log.Read(ctx, r.First)
	for next := r.First; next <= r.Last; {
		short, cancel := context.WithTimeout(ctx, time.Second)
		entries, err := reader.Next(short)
		cancel()
		if err != nil {
			return err
		}
		next = entries[len(entries)-1].Offset + 1
		for len(entries) > 0 && entries[len(entries)-1].Offset > r.Last {
			entries = entries[:len(entries)-1]
		}
		if len(entries) > 0 {
			if err := each(entries); err != nil {
				return err
			}
		}
	}
	return nil
}

// fixture is a log in eu-west, the other regions' copies, and its Scrubber.
type fixture struct {
	t       *testing.T
	entries []entry.Entry
	log     *memory
	others  others
	cfg     Config
	*Scrubber
}

func newFixture(t *testing.T, n int) *fixture {
	t.Helper()
	s := &fixture{t: t, entries: list(n, 50)}
	s.log = logOf(s.entries)
	s.others = others{"us-east": logOf(s.entries), "ap-south": logOf(s.entries)}
	s.cfg = Config{Log: orders, Region: "eu-west", Held: s.log, Repairer: s.log, Fetcher: s.others, RateLimiter: NewRateLimiter(0),
		Others: func() []geo.Region { return []geo.Region{"us-east", "ap-south"} }, Logger: slog.New(slog.DiscardHandler)}
	s.restart()
	return s
}

// restart simulates a restart of the node.
func (s *fixture) restart() {
	s.Scrubber = New(s.cfg)
}

// run lets the Scrubber run for a while.
func (s *fixture) run(d time.Duration) Status {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), d)
	defer cancel()
	if err := s.Run(ctx); err != nil {
		s.t.Error(err)
	}
	return s.Status()
}

// served reads the log like a source, with verification, and compares it with the original entries.
func (s *fixture) served(from geo.Offset) error {
	s.t.Helper()
	reader, err := mirror.Prove(s.t.Context(), mirror.ProveConfig{Log: orders, At: "eu-west", Held: s.log}, from)
	if err != nil {
		return err
	}
	defer reader.Close()
	var h entry.Hasher
	for next := from; next <= s.log.last; {
		ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
		entries, err := reader.Next(ctx)
		cancel()
		if err != nil {
			return err
		}
		for i := range entries {
			if entries[i].Offset != next {
				return fmt.Errorf("got offset %d, want %d", entries[i].Offset, next)
			}
			if h.Entry(&entries[i]) != h.Entry(&s.entries[next-1]) {
				return fmt.Errorf("offset %d is another entry", next)
			}
			next++
		}
	}
	return nil
}
