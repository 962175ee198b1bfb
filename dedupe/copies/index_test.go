package copies

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
	"geomq/internal/testkit"
)

var (
	east  = geo.CommitLog{Log: "ORDERS", Origin: "us-east"}
	west  = geo.CommitLog{Log: "ORDERS", Origin: "eu-west"}
	west1 = geo.CommitLog{Log: "ORDERS", Origin: "eu-west", Queue: 1}
)

// memoryLog implements Log.
type memoryLog struct {
	grown sys.Notifier
	delay time.Duration // of each read

	mu       sync.Mutex
	parts    map[geo.CommitLog][]entry.Entry
	reads    int
	warnings []string
}

func newTestIndex(t *testing.T) (*Index, *memoryLog) {
	log := &memoryLog{parts: map[geo.CommitLog][]entry.Entry{east: nil, west: nil, west1: nil}}
	return NewIndex(log, func(work func(context.Context)) { go work(t.Context()) }), log
}

func (l *memoryLog) append(id geo.CommitLog, message int, at time.Time) Query {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := entry.Entry{
		Offset: geo.Offset(len(l.parts[id]) + 1), Time: at.UnixNano(), Subject: []byte("orders.created"),
		Header: entry.Block(map[string][]string{entry.MessageID: {fmt.Sprint(message)}}),
	}
	l.parts[id] = append(l.parts[id], e)
	l.grown.Notify()
	q, _ := NewQuery(id.Origin, &e)
	return q
}

func (l *memoryLog) Parts() []geo.CommitLog {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.parts))
}

func (l *memoryLog) Offsets(_ context.Context, id geo.CommitLog) (geo.Range, <-chan struct{}, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return geo.Range{First: 1, Last: geo.Offset(len(l.parts[id]))}, l.grown.Receive(), nil
}

func (l *memoryLog) Entries(ctx context.Context, id geo.CommitLog, r geo.Range) iter.Seq2[*entry.Entry, error] {
	return func(yield func(*entry.Entry, error) bool) {
		for offset := r.First; offset <= r.Last; offset++ {
			time.Sleep(l.delay)
			l.mu.Lock()
			l.reads++
			e := l.parts[id][offset-1]
			l.mu.Unlock()
			if !yield(&e, ctx.Err()) {
				return
			}
		}
	}
}

func (l *memoryLog) Warn(reason string) { l.warnings = append(l.warnings, reason) }

// find queries an index as a cursor does.
func find(t *testing.T, x *Index, q Query) []dedupe.Location {
	if x.Excludes(q, true, time.Now()) {
		return nil
	}
	return x.Find(t.Context(), q)
}

// inspect calls check while the background work is locked out.
func inspect(x *Index, check func()) {
	x.loading <- struct{}{}
	defer func() { <-x.loading }()
	check()
}

// The parts grow independently, so that one can be hours behind another, and groups read at any position.
func TestIndexFindsEveryCopyWithinTheWindow(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	synctest.Test(t, func(t *testing.T) {
		type stored struct {
			dedupe.Location
			query Query
			at    time.Time
		}
		x, log := newTestIndex(t)
		clocks := map[geo.CommitLog]time.Time{east: time.Now(), west: time.Now(), west1: time.Now()}
		var all []stored
		copies := 0
		for range 600 {
			id := []geo.CommitLog{east, west, west1}[random.IntN(3)]
			for range random.IntN(20) {
				clocks[id] = clocks[id].Add(time.Duration(random.IntN(8000)) * time.Millisecond)
				q := log.append(id, random.IntN(500), clocks[id])
				all = append(all, stored{dedupe.Location{Part: id, Offset: geo.Offset(len(log.parts[id]))}, q, clocks[id]})
			}
			for range min(len(all), 3) {
				m := all[random.IntN(len(all))]
				found := find(t, x, m.query)
				for _, other := range all {
					equal := other.query.hash == m.query.hash && other.Part.Origin != m.Part.Origin
					near := other.at.Sub(m.at).Abs() <= dedupe.CopyWindow
					got := slices.Contains(found, other.Location)
					if (got && !equal) || (equal && near && !got) {
						t.Fatalf("the candidates of %+v are %v, which is wrong for %+v", m, found, other)
					}
				}
				copies += len(found)
			}
			time.Sleep(time.Duration(random.IntN(600)) * time.Millisecond)
		}
		inspect(x, func() {
			if copies < 100 || len(log.warnings) > 0 {
				t.Errorf("found %d copies, with the warnings %q", copies, log.warnings)
			}
		})
	})
}

func TestIndexReadsNewEntriesOnceAndIsFreedWhenUnused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, log := newTestIndex(t)
		const messages = 2000
		for n := range messages {
			log.append(west, n, time.Now())
			if found := find(t, x, log.append(east, n, time.Now())); len(found) != 1 {
				t.Fatalf("message %d has the candidates %v", n, found)
			}
			time.Sleep(time.Second)
		}
		inspect(x, func() {
			if log.reads > messages*11/10 || x.table.used > 800 {
				t.Errorf("the index has read %d entries of %d, and keeps %d", log.reads, messages, x.table.used)
			}
		})
		time.Sleep(dedupe.CopyWindow + maxFollowInterval)
		inspect(x, func() {
			if x.loader.following || x.table.used > 0 {
				t.Errorf("the unused index keeps %d entries; following: %t", x.table.used, x.loader.following)
			}
		})
	})
}

func TestFullIndexKeepsTheNearestMessagesAndReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, log := newTestIndex(t)
		x.loader.maxSlots = 4096
		var backlog []Query
		for n := range 20_000 {
			at := time.Now().Add(time.Duration(n)*50*time.Millisecond - time.Hour)
			log.append(west, n, at.Add(5*time.Second))
			backlog = append(backlog, log.append(east, n, at))
		}
		for n, q := range backlog {
			if found := find(t, x, q); len(found) != 1 {
				t.Fatalf("message %d has the candidates %v", n, found)
			}
			time.Sleep(2 * time.Millisecond)
		}
		inspect(x, func() {
			if len(x.table.slots) > 4096 || len(log.warnings) != 1 || !strings.Contains(log.warnings[0], "nearest in time") {
				t.Errorf("the table has %d slots, and the warnings are %q", len(x.table.slots), log.warnings)
			}
		})
	})
}

func TestLongReadDelaysOneQueryAndEndsInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x, log := newTestIndex(t)
		log.delay = time.Millisecond
		began := time.Now()
		for n := range 5000 {
			log.append(west, n, began.Add(time.Duration(n-5000)*100*time.Millisecond))
		}
		near := log.append(east, 4990, began)
		far := log.append(east, 0, began)
		nearFound := find(t, x, near)
		find(t, x, far)
		took := time.Since(began)
		inspect(x, func() {
			if len(nearFound) != 1 || took > recentTimeout+log.delay || len(log.warnings) != 1 {
				t.Errorf("found %v after %s, with the warnings %q", nearFound, took, log.warnings)
			}
		})
		time.Sleep(20 * time.Second)
		if found := find(t, x, far); len(found) != 1 {
			t.Errorf("the distant copy has the candidates %v", found)
		}
	})
}
