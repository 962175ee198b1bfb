// Package copies finds the copies of a message in the parts of a log's other origins.
//
// An [Index] serves all groups of one log at one broker. It is a cache: it reads the entries that were stored around the time of
// the messages that groups are receiving, and forgets the others. A backlog, a restart and a copy that arrives hours late
// therefore need no stored state, and a log whose messages have no IDs is never read.
//
// Its results are only candidates, which have the same hash. The caller compares the messages. It may miss a copy while a part
// is unavailable, after an origin's clock has been set back, or when it reports that it is full or too slow.
//
// An Index is safe for concurrent use. One goroutine at a time reads the log, and [Index.Excludes] never waits for that.
package copies

import (
	"context"
	"hash/maphash"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	// defaultSlots makes the table at most 64 MiB.
	defaultSlots = 1 << 22
	// periodLength is the resolution at which the index follows the groups.
	periodLength = 10 * time.Second
	// A period is forgotten after periodTimeout without a query, or if there are more than maxPeriods. The one of an origin's
	// latest query stays for the dedupe.CopyWindow, so that the next message of a quiet origin need not wait.
	periodTimeout = 30 * time.Second
	maxPeriods    = 256
	// A query waits this long for the index: for a recent message, and for one of a backlog.
	recentTimeout  = time.Second
	backlogTimeout = 5 * time.Second
	// timeSlice is how long one period is read while others may be waiting.
	timeSlice = 20 * time.Millisecond
	// followInterval is how often new entries are read in the background.
	followInterval    = 250 * time.Millisecond
	maxFollowInterval = 8 * time.Second
)

// Log is a broker's access to the parts of one log. Its methods are not called concurrently.
type Log interface {
	Parts() []geo.CommitLog
	// Offsets returns the offsets of a part. The channel is closed when it grows, and is nil if that cannot be observed.
	Offsets(ctx context.Context, id geo.CommitLog) (geo.Range, <-chan struct{}, error)
	// Entries yields the entries in a range. Each is valid until the next.
	Entries(ctx context.Context, id geo.CommitLog, r geo.Range) iter.Seq2[*entry.Entry, error]
	// Warn reports why the index may miss copies.
	Warn(reason string)
}

// Query describes a message whose copies are wanted.
type Query struct {
	period period
	hash   uint64
	// Redelivery is set if the message has been examined before. The log is then not read again for an old message, because
	// that would delay the group at every retry.
	Redelivery bool
}

// NewQuery returns the query for an entry, or false if it has no ID and therefore no copies.
func NewQuery(origin geo.Region, e *entry.Entry) (Query, bool) {
	q := Query{period: period{origin, e.Time - e.Time%int64(periodLength)}, hash: hashOf(e)}
	return q, q.hash != 0
}

var seed = maphash.MakeSeed()

// hashOf returns the hash of a message's ID, subject and body, or 0 if it has no ID.
func hashOf(e *entry.Entry) uint64 {
	id := entry.Value(e.Header, entry.MessageID)
	if len(id) == 0 {
		return 0
	}
	fields := [...]uint64{maphash.Bytes(seed, id), maphash.Bytes(seed, e.Subject), maphash.Bytes(seed, e.Body)}
	return max(maphash.Comparable(seed, fields), 1)
}

// period identifies the messages that one origin has stored in one periodLength.
type period struct {
	origin geo.Region
	start  int64
}

// coverage is the state of a period whose copies are indexed.
type coverage struct {
	period
	queriedAt time.Time
	// grown has a channel for each part that may still get copies. It is empty while the background work completes the period.
	grown []<-chan struct{}
}

func (c *coverage) outdated() bool { return slices.ContainsFunc(c.grown, sys.IsClosed) }

// Index is the index of one log.
type Index struct {
	start func(work func(context.Context))

	loading sys.Signal // full while loader is in use; it is taken before mu
	loader  loader

	mu      sync.Mutex // guards the fields below; the loader may read table without it, because nothing else writes that
	table   table
	parts   []geo.CommitLog // by number
	periods map[period]*coverage
	latest  map[geo.Region]*coverage
}

// NewIndex returns an empty Index. It calls start to run its background work, which ends when the index is no longer used.
func NewIndex(log Log, start func(work func(context.Context))) *Index {
	x := &Index{start: start, loading: sys.NewSignal(), periods: map[period]*coverage{}, latest: map[geo.Region]*coverage{}}
	x.loader = loader{index: x, log: log, maxSlots: defaultSlots, reach: dedupe.CopyWindow, warnedAt: map[warning]time.Time{}}
	return x
}

// Excludes reports whether a message is known to have no copy. If not, call Find. Unless refresh is set, it disregards the entries
// that have arrived since the log was last read.
func (x *Index) Excludes(q Query, refresh bool, now time.Time) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	c := x.coverageOf(q, now)
	if c == nil || (refresh && c.outdated()) {
		return false
	}
	return len(x.candidates(q)) == 0
}

// Find reads the log as far as necessary, for a bounded time, and returns the messages that may be copies.
func (x *Index) Find(ctx context.Context, q Query) []dedupe.Location {
	timeout := recentTimeout
	if time.Since(time.Unix(0, q.period.start)) > 2*periodLength {
		timeout = backlogTimeout
	}
	if _, needed := x.needsLoad(q); needed {
		x.withLoader(ctx, timeout, func(ctx context.Context) bool {
			at, needed := x.needsLoad(q) // another group may just have loaded it
			return !needed || x.loader.loadForQuery(ctx, at)
		})
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.candidates(q)
}

// withLoader calls step for one timeSlice at a time, until it is done. The timeout applies to the context of the steps.
func (x *Index) withLoader(ctx context.Context, timeout time.Duration, step func(context.Context) (done bool)) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for done := false; !done; {
		select {
		case x.loading <- struct{}{}:
		case <-ctx.Done():
			return
		}
		x.loader.yieldAt = time.Now().Add(timeSlice)
		done = step(limited)
		<-x.loading
	}
}

func (x *Index) needsLoad(q Query) (period, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if c := x.coverageOf(q, time.Now()); c != nil {
		return c.period, c.outdated()
	}
	return q.period, true
}

// coverageOf records a query, and returns the period that answers it, or nil. mu must be held.
func (x *Index) coverageOf(q Query, now time.Time) *coverage {
	c := x.latest[q.period.origin]
	if c == nil || (c.period != q.period && !q.Redelivery) {
		if c = x.periods[q.period]; c == nil {
			return nil
		}
		x.latest[q.period.origin] = c
	}
	c.queriedAt = now
	return c
}

// candidates requires mu to be held.
func (x *Index) candidates(q Query) (found []dedupe.Location) {
	for s := range x.table.find(q.hash) {
		if id := x.parts[s.part()]; id.Origin != q.period.origin {
			found = append(found, dedupe.Location{Part: id, Offset: s.offset()})
		}
	}
	return found
}

func (x *Index) covers(at period) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.periods[at] != nil
}

// cover records that a period has been loaded.
func (x *Index) cover(at period, grown []<-chan struct{}) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if c := x.periods[at]; c != nil {
		c.grown = grown
		return
	}
	if len(x.periods) >= maxPeriods {
		byQuery := slices.SortedFunc(maps.Values(x.periods), func(a, b *coverage) int { return a.queriedAt.Compare(b.queriedAt) })
		for _, c := range byQuery[:maxPeriods/2] {
			x.forget(c)
		}
	}
	c := &coverage{period: at, queriedAt: time.Now(), grown: grown}
	x.periods[at] = c
	x.latest[at.origin] = c
}

// forget requires mu to be held.
func (x *Index) forget(c *coverage) {
	delete(x.periods, c.period)
	if x.latest[c.origin] == c {
		delete(x.latest, c.origin)
	}
}

// activePeriods forgets the periods that have had no query within a timeout, and returns the others.
func (x *Index) activePeriods(timeout time.Duration) []period {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, c := range x.periods {
		unused := time.Since(c.queriedAt)
		if unused > dedupe.CopyWindow || (unused > timeout && x.latest[c.origin] != c) {
			x.forget(c)
		}
	}
	return slices.Collect(maps.Keys(x.periods))
}

// follow reads new entries until no period is left. It slows down while the log is idle, because a query loads what it needs anyway.
func (x *Index) follow(ctx context.Context) {
	backoff := sys.Backoff{Min: followInterval, Max: maxFollowInterval}
	for active := true; active && sys.Tick(ctx, backoff.Next()); {
		x.withLoader(ctx, followInterval, func(ctx context.Context) bool {
			done := x.loader.loadActive(ctx)
			active = x.loader.following
			if x.loader.busy {
				x.loader.busy = false
				backoff.Reset()
			}
			return done
		})
	}
}

func (x *Index) addPart(id geo.CommitLog) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.parts = append(x.parts, id)
}

func (x *Index) add(slots []slot) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range slots {
		x.table.add(s)
	}
}

func (x *Index) setTable(t table) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.table = t
}
