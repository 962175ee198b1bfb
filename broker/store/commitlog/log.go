package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"geomq/broker/log/part"
	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// Options are shared by the logs of a broker.
type Options struct {
	FS vfs.FS
	// Cache may be nil, in which case nothing is cached.
	Cache *Cache
	// CPU may be nil, in which case there is always enough.
	CPU CPU
	// ChunkBytes is the size of a full chunk before compression, by default 256 KiB.
	ChunkBytes int
	// SegmentBytes is the size of a full segment, by default 32 MiB.
	SegmentBytes int64
}

// CPU decides when compression gives way to other work. Its methods must not block.
type CPU interface {
	// IsShort reports whether the next chunk is to be compressed fast.
	IsShort() bool
	// IsSpare reports whether Rewrite may compress such chunks again.
	IsSpare() bool
}

func (o *Options) chunkBytes() int     { return cmp.Or(o.ChunkBytes, 256<<10) }
func (o *Options) segmentBytes() int64 { return cmp.Or(o.SegmentBytes, 32<<20) }

// Config is the configuration of one log.
type Config struct {
	// Raw turns off the compression of new chunks.
	Raw bool
	// Replica makes reads in the form part.Escaped return entry.Entry.Stored.
	Replica bool
	// History is the number of entries that a compacted log keeps of each subject, or 0 for any other log.
	History int
}

// Log is one copy of a part. Its locks are taken in the order of their declaration.
type Log struct {
	options *Options
	dir     string
	closed  atomic.Bool
	// unreadable is closed by EndReads.
	unreadable chan struct{}
	appended   sys.Notifier
	config     atomic.Pointer[Config] // stored under countMu
	// followed is set if a reader has been near the end since the last flush, which then moves its chunks to the cache.
	followed atomic.Bool
	// revision is incremented, under mu, whenever an offset changes between entry, hole and damage. Readers then drop their views.
	revision atomic.Uint64

	// writeMu is held while files are changed.
	writeMu sync.Mutex
	writer  writer

	// countMu is held while entries are hidden or counted, which may read chunks. It keeps first, hidden, written and segments
	// from changing, so that each entry is subtracted once, and from the right segment.
	countMu sync.Mutex

	// mu is never held during I/O or compression.
	mu       sync.Mutex
	first    geo.Offset
	segments []*segment    // cover consecutive offsets, from at most first through written; changed under all three locks
	written  geo.Offset    // changed under all three locks
	tail     chunk.Builder // covers the offsets after written
	hidden   offsetSet     // the deleted offsets from first on at which a chunk has an entry or damage, and holes beside them
	damaged  geo.Ranges    // from first on; may include hidden offsets
	// generation is incremented whenever entries are lost or restored, which outdates the counts of segments and subjects.
	generation     uint64
	live           chunk.Totals // the sum of the segments' live totals, and the visible entries of the tail
	stale          bool         // a segment may be stale
	distinct       sketch
	oldest, newest stamp         // the visible entries at the ends
	subjects       *subjectTable // set under countMu too, which guards its content
	unindexed      []*segment    // closed segments whose derived files were found invalid
}

// stamp identifies an entry, and when it was stored. The zero value means unknown.
type stamp struct {
	offset geo.Offset
	kept   int64
}

// Open returns the log that a State describes, without any I/O. The parent of dir must exist durably.
func Open(o *Options, dir string, cfg Config, s State) *Log {
	l := &Log{
		options:    o,
		dir:        dir,
		unreadable: make(chan struct{}),
		writer:     writer{dirDurable: len(s.segments) > 0},
		first:      s.trimmed + 1,
		written:    s.last,
		tail:       chunk.NewBuilder(s.last, o.chunkBytes()),
		hidden:     slices.Clone(s.hidden),
		damaged:    s.damaged,
		oldest:     s.oldest,
		newest:     s.newest,
	}
	l.config.Store(&cfg)
	for _, stored := range s.segments {
		l.segments = append(l.segments, &segment{segmentState: stored, listed: true})
		l.live = l.live.Plus(stored.live)
		l.stale = l.stale || stored.stale
		l.distinct = l.distinct.union(stored.distinct)
	}
	return l
}

// Configure replaces the configuration.
func (l *Log) Configure(cfg Config) {
	l.countMu.Lock()
	defer l.countMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if cfg.History != l.config.Load().History {
		l.subjects = nil
	}
	l.config.Store(&cfg)
}

// Append copies entries with ascending offsets into memory. It ignores those at or below Last, and the offsets between the others
// are holes. No entry may exceed chunk.MaxEntryBytes.
func (l *Log) Append(entries []entry.Entry) {
	defer l.appended.Notify()
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range entries {
		e := &entries[i]
		if e.Offset > l.tail.Last() {
			l.countAppended(stamp{e.Offset, e.Kept}, l.tail.Add(e))
			l.distinct = l.distinct.withSubject(e.Subject)
		}
	}
}

// countAppended requires mu.
func (l *Log) countAppended(newest stamp, added chunk.Totals) {
	l.newest = newest
	if l.live.Entries == 0 && !l.stale {
		l.oldest = l.newest
	}
	l.live = l.live.Plus(added)
}

// Skip extends the log through last with a hole.
func (l *Log) Skip(last geo.Offset) {
	defer l.appended.Notify()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tail.Skip(last)
}

// Lose extends the log through last with damage.
func (l *Log) Lose(last geo.Offset) {
	defer l.appended.Notify()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.damaged = l.damaged.Add(geo.Range{First: l.tail.Last() + 1, Last: last})
	l.tail.Lose(last)
}

// Last returns the last offset of the extent, or 0 for a new log.
func (l *Log) Last() geo.Offset { return l.retained().Last }

// lastStored returns the last offset that a chunk in a file covers.
func (l *Log) lastStored() geo.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.written
}

// EndReads makes the readers of NewReader fail, as Close does. It does not wait, and writes in progress continue.
func (l *Log) EndReads() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !sys.IsClosed(l.unreadable) {
		close(l.unreadable)
	}
}

// Close makes reads fail, waits for a write in progress, and closes the files. It syncs nothing.
func (l *Log) Close() error {
	l.EndReads()
	l.mu.Lock()
	if !l.closed.Swap(true) {
		l.revision.Add(1)
	}
	l.mu.Unlock()

	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	var err error
	for _, f := range l.writer.unsynced {
		err = errors.Join(err, f.file.Close())
	}
	l.writer = writer{failure: part.ErrClosed}
	return l.wrap("close", err)
}

func (l *Log) retained() geo.Range {
	l.mu.Lock()
	defer l.mu.Unlock()
	return geo.Range{First: l.first, Last: l.tail.Last()}
}

// segmentsIn returns the segments that overlap a range, which must not be empty. It requires mu or writeMu.
func (l *Log) segmentsIn(r geo.Range) []*segment {
	from := sort.Search(len(l.segments), func(i int) bool { return l.segments[i].Covers.Last >= r.First })
	to := sort.Search(len(l.segments), func(i int) bool { return l.segments[i].Covers.First > r.Last })
	return l.segments[from:to]
}

func (l *Log) wrap(action string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s the log in %s: %w", action, l.dir, err)
}
