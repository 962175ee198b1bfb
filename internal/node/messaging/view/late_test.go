package view

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
	"geomq/mirror"
)

// memory is an in-memory log with the methods that a Builder uses.
type memory struct {
	mirror.Replica

	mu      sync.Mutex
	entries []entry.Entry // from offset 1 on
	more    chan struct{} // closed with the next entry
}

func newMemory() *memory { return &memory{more: make(chan struct{})} }

// store appends a message with a key and an origin timestamp.
func (m *memory) store(key string, at time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	header := fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: %s\r\n\r\n", key)
	m.add(entry.Entry{
		Offset: geo.Offset(len(m.entries) + 1), Time: at.UnixNano(), Kept: time.Now().UnixNano(), Subject: []byte("orders.x"), Header: header,
	})
}

// add requires mu to be held.
func (m *memory) add(e entry.Entry) {
	m.entries = append(m.entries, e)
	close(m.more)
	m.more = make(chan struct{})
}

func (m *memory) from(o geo.Offset) ([]entry.Entry, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries[min(int(o)-1, len(m.entries)):], m.more
}

func (m *memory) Extent(context.Context) (geo.Extent, error) {
	all, _ := m.from(1)
	return geo.Extent{First: 1, Last: geo.Offset(len(all)), Entries: uint64(len(all)), Epochs: geo.FirstEpochs()}, nil
}

func (m *memory) Deletions(context.Context, uint64) ([]geo.Deletion, error) { return nil, nil }

func (m *memory) Read(_ context.Context, from geo.Offset) (mirror.Reader, error) {
	return &memoryReader{m, from}, nil
}

type memoryReader struct {
	*memory
	next geo.Offset
}

func (r *memoryReader) Close() error { return nil }

func (r *memoryReader) Next(ctx context.Context) ([]entry.Entry, error) {
	for {
		some, more := r.from(r.next)
		if len(some) > 0 {
			r.next += geo.Offset(len(some))
			return some, nil
		}
		select {
		case <-more:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (m *memory) Append(_ context.Context, _ geo.Offset, applied func(geo.Offset)) (mirror.Appender, error) {
	return &memoryAppender{m, applied}, nil
}

type memoryAppender struct {
	*memory
	applied func(geo.Offset)
}

func (a *memoryAppender) AppendChunks(context.Context, []chunk.Packed, time.Duration) error {
	return errors.ErrUnsupported
}

func (a *memoryAppender) Append(_ context.Context, some []entry.Entry) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range some {
		a.add(some[i].Clone())
		a.applied(some[i].Offset)
	}
	return nil
}

func (a *memoryAppender) Skip(context.Context, geo.Offset) error { return mirror.ErrFenced }
func (a *memoryAppender) Done() <-chan struct{}                  { return nil }
func (a *memoryAppender) Err() error                             { return nil }
func (a *memoryAppender) Close() error                           { return nil }

// memories are the logs of a region.
type memories map[geo.CommitLog]*memory

func (m memories) Held(_ context.Context, log geo.CommitLog) (mirror.HeldLog, error) {
	return m[log], nil
}

func (m memories) read(_ context.Context, log geo.CommitLog, r geo.Range) iter.Seq2[*entry.Entry, error] {
	return func(yield func(*entry.Entry, error) bool) {
		all, _ := m[log].from(r.First)
		for i := range all[:r.Len()] {
			if !yield(&all[i], nil) {
				return
			}
		}
	}
}

// builder returns a Builder for the logs of two regions.
func (m memories) builder(notes string, report func(problem string)) *Builder {
	return &Builder{Config{
		View: all, Logs: []geo.CommitLog{east, west}, Holder: m, Entries: m.read, CheckpointFile: notes, Logger: slog.New(slog.DiscardHandler),
		Open:     func(context.Context) (mirror.Replica, error) { return m[all], nil },
		Inspect:  func(context.Context) (*inspection, error) { return &inspection{}, nil },
		TailSafe: func(context.Context) (bool, error) { return true, nil },
		Position: func(context.Context) (string, error) { return "", nil },
		Report:   report,
	}}
}

// build merges until stop is called.
func (m memories) build(t *testing.T, notes string) (stop func()) {
	b := m.builder(notes, func(problem string) {
		if problem != "" {
			t.Error(problem)
		}
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { b.Run(ctx) })
	return func() { cancel(); running.Wait() }
}

var east, west, all = log(geo.SoleQueue, "us-east"), log(geo.SoleQueue, "eu-west"), log(geo.SoleQueue, "all")

// us-east accepts a message and goes down before replicating it. The producer resends it in eu-west, which then
// receives more plain IDs in two hours than fit in memory. Then us-east returns, possibly with a clock that was an hour
// off.
func TestDuplicateIsDetectedTwoHoursLater(t *testing.T) {
	for _, c := range []struct {
		name      string
		off       time.Duration // skew of us-east's clock
		restarted bool
		plain     bool // the ID is not a UUIDv7
		unheard   bool // no earlier entry of us-east was merged
		copies    int
	}{
		{name: "an hour fast", off: time.Hour, copies: 1},
		{name: "an hour slow, restarted", off: -time.Hour, restarted: true, unheard: true, copies: 1},
		{name: "plain id, right clock, restarted", restarted: true, plain: true, unheard: true, copies: 1},
		{name: "plain id, an hour fast", off: time.Hour, plain: true, copies: 1},
		{name: "plain id, an hour fast, restarted", off: time.Hour, restarted: true, plain: true, copies: 1},
		{name: "plain id, an hour slow, restarted", off: -time.Hour, restarted: true, plain: true, copies: 1},
		{name: "plain id, an hour fast, unheard", off: time.Hour, plain: true, unheard: true, copies: 2}, // as docs/guarantees.md says
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			notes := filepath.Join(t.TempDir(), "notes")
			synctest.Test(t, func(t *testing.T) {
				logs := memories{east: newMemory(), west: newMemory(), all: newMemory()}
				stop := logs.build(t, notes)
				if !c.unheard {
					logs[east].store("before", time.Now().Add(c.off))
					time.Sleep(2 * time.Minute)
					logs[east].store("later", time.Now().Add(c.off))
				}
				id, taken := "order-1", time.Now()
				if !c.plain {
					id = keyAt(taken.Add(c.off), 0) // the producer is in us-east, too
				}
				time.Sleep(3 * time.Second)
				logs[west].store(id, time.Now())
				time.Sleep(time.Minute)
				if c.restarted {
					stop()
				}
				for time.Since(taken) < 2*time.Hour {
					for range perMinute() {
						logs[west].store(fmt.Sprint("other-", len(logs[west].entries)), time.Now())
					}
					time.Sleep(time.Minute)
				}
				if c.restarted {
					stop = logs.build(t, notes)
					time.Sleep(time.Minute) // it catches up
				}
				logs[east].store(id, taken.Add(c.off))
				logs[east].store("marker", time.Now())
				time.Sleep(time.Minute)
				stop()
				seen := map[string]int{}
				merged, _ := logs[all].from(1)
				for i := range merged {
					seen[string(entry.Value(merged[i].Header, entry.MessageID))]++
				}
				if seen[id] != c.copies || seen["marker"] != 1 || len(seen) != len(logs[west].entries)+len(logs[east].entries)-1 {
					t.Errorf("got %d copies of the message, want %d; %d markers and %d keys", seen[id], c.copies, seen["marker"], len(seen))
				}
			})
		})
	}
}

// perMinute yields 24,000 messages in two hours, or fewer with -short.
func perMinute() int {
	if testing.Short() {
		return 50
	}
	return 200
}

// keyAt returns a UUIDv7 with the given timestamp.
func keyAt(at time.Time, n int) string {
	id := uuid.UUID{6: 0x70, 8: 0x80, 14: byte(n >> 8), 15: byte(n)}
	for i := range 6 {
		id[i] = byte(at.UnixMilli() >> (40 - 8*i))
	}
	return id.String()
}
