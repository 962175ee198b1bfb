package controllog

import (
	"context"
	"iter"
	"log/slog"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	// Retention is the maximum age of a record.
	Retention = 30 * 24 * time.Hour
	// maxQueued limits the records that wait to be written. Beyond it, Put drops new records and logs an error.
	maxQueued = 4096
	// refreshInterval is the interval between checks for records that must be rewritten.
	refreshInterval = time.Hour
	// If a write spanned two batches of an Appender and lost the race for its first offset, its second batch could follow the
	// winner's records. A write therefore ends after maxBatch records or maxBatchBytes.
	maxBatch      = 256
	maxBatchBytes = 512 << 10
	// The nodes of a cluster often record the same decision at once, and all but one then lose the race for the next
	// offset. The first retries are therefore quick, and are not logged.
	minRetryDelay = 20 * time.Millisecond
	maxRetryDelay = time.Second
)

// Log is the storage of a region's control log.
type Log interface {
	Extent(ctx context.Context) (geo.Extent, error)
	// Entries reads the existing entries in r. It does not wait for new ones.
	Entries(ctx context.Context, r geo.Range) iter.Seq2[*entry.Entry, error]
	// Write appends entries and blocks until they are on disk. It fails if another writer has taken their offsets.
	Write(ctx context.Context, entries []entry.Entry) error
	DeleteEntries(ctx context.Context, offsets []geo.Offset) error
}

// Writer appends this region's records to its control log. In a cluster every node has one, and reads the records of
// the others before each write.
type Writer struct {
	// Transient, if set before Run, reports whether a record is left to retention instead of being rewritten.
	Transient func(control.Record) bool

	log   *slog.Logger
	queue chan queued

	// Owned by Run.
	waiting []queued   // dequeued but not yet written
	known   geo.Offset // latest and offsets are complete up to here

	urgentReady sys.Signal // signals that urgent may have records

	mu      sync.Mutex // guards the fields below against goroutines other than Run
	latest  control.Latest
	offsets map[string]geo.Offset // offset of each key's last record
	loaded  bool                  // latest includes the records of earlier runs
	ended   geo.Offset            // copy of known for other goroutines
	urgent  []queued              // records that must not be dropped
}

// queued is a pending record. written, if not nil, is closed once it is written.
type queued struct {
	control.Record
	written chan struct{}
	// permit, if not nil, can veto the write. It receives the key's current record and its offset.
	permit func(last control.Record, at geo.Offset) bool
}

// NewWriter returns a Writer that reports write failures to log.
func NewWriter(log *slog.Logger) *Writer {
	return &Writer{log: log, queue: make(chan queued, maxQueued), urgentReady: sys.NewSignal(), offsets: map[string]geo.Offset{}}
}

// Put queues a record without blocking. The returned channel is closed when the record is written.
func (w *Writer) Put(r control.Record) (written <-chan struct{}) {
	q := queued{Record: r, written: make(chan struct{})}
	select {
	case w.queue <- q:
	default:
		w.log.Error("the control log queue is full: dropping a record", "kind", r.Kind, "text", r.Text)
	}
	return q.written
}

// PutReliable queues a record that is retried for the life of the process. The returned channel is closed when the
// record is written or permit has vetoed it. The zero Record writes nothing, and only reads the records of other nodes.
func (w *Writer) PutReliable(r control.Record, permit func(control.Record, geo.Offset) bool) (written <-chan struct{}) {
	q := queued{r, make(chan struct{}), permit}
	w.mu.Lock()
	w.urgent = append(w.urgent, q)
	w.mu.Unlock()
	w.urgentReady.Notify()
	return q.written
}

// End returns the offset up to which the control log has been read and written.
func (w *Writer) End() geo.Offset {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ended
}

func (w *Writer) takeUrgent() []queued {
	w.mu.Lock()
	defer w.mu.Unlock()
	urgent := w.urgent
	w.urgent = nil
	return urgent
}

// All returns the current records of one kind.
func (w *Writer) All(kind control.Kind) []control.Record {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.latest.All(kind)
}

// Last returns the current record of a key. known is false until the control log has been read.
func (w *Writer) Last(key string) (r control.Record, known bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r, _ = w.latest.Of(key)
	return r, w.loaded
}

// Forget drops the expired records from memory, so that they are not rewritten. Their First is set.
func (w *Writer) Forget(expired func(control.Record) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	keys := w.latest.DeleteFunc(func(r control.Record) bool { return expired(r.StoredAt(r.Region, w.offsets[r.Key])) })
	for _, key := range keys {
		delete(w.offsets, key)
	}
}

// current returns the current record of a key and its offset.
func (w *Writer) current(key string) (control.Record, geo.Offset) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r, _ := w.latest.Of(key)
	return r, w.offsets[key]
}

// Run writes records to held until ctx is cancelled. The next call writes any remaining records first. Only the leader
// rewrites records that are about to expire.
func (w *Writer) Run(ctx context.Context, held Log, leads func(context.Context) bool) {
	load := sys.Task{Name: "load its region's control log"}
	if !load.Retry(ctx, time.Second, func() error { return w.catchUp(ctx, held) }) {
		return
	}
	ticker := time.NewTicker(refreshInterval)
	defer ticker.Stop()
	w.refresh(ctx, leads)
	for {
		w.writeWaiting(ctx, held)
		select {
		case <-ctx.Done():
			return
		case r := <-w.queue:
			w.waiting = append(w.waiting, r)
			for len(w.queue) > 0 {
				w.waiting = append(w.waiting, <-w.queue)
			}
		case <-w.urgentReady:
			w.waiting = append(w.waiting, w.takeUrgent()...)
		case <-ticker.C:
			w.refresh(ctx, leads)
		}
	}
}

// refresh queues the current records that are about to expire.
func (w *Writer) refresh(ctx context.Context, leads func(context.Context) bool) {
	if w.Transient != nil {
		w.Forget(w.Transient)
	}
	if !leads(ctx) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.latest.Due(time.Now(), Retention) {
		w.waiting = append(w.waiting, queued{Record: r.StoredAt(r.Region, w.offsets[r.Key])})
	}
}

// writeWaiting writes the pending records, and retries until it succeeds.
func (w *Writer) writeWaiting(ctx context.Context, held Log) {
	delay := minRetryDelay
	for len(w.waiting) > 0 && ctx.Err() == nil {
		n, err := w.writeNext(ctx, held)
		sys.Task{Name: "write its region's control log"}.Report(ctx, err)
		if err == nil {
			delay = minRetryDelay
			for _, q := range w.waiting[:n] {
				if q.written != nil {
					close(q.written)
				}
			}
			w.waiting = w.waiting[n:]
			continue
		}
		sys.Sleep(ctx, delay)
		delay = min(4*delay, maxRetryDelay)
	}
}

// writeNext writes a batch of pending records, which ends before the first record that depends on an earlier one. It
// deletes the records that they replace, and returns the number of records handled.
func (w *Writer) writeNext(ctx context.Context, held Log) (n int, err error) {
	if err := w.catchUp(ctx, held); err != nil || w.waiting[0].Record == (control.Record{}) {
		return 1, err
	}
	var records []control.Record
	var entries []entry.Entry
	keys := map[string]bool{}
	size := 0
	for _, q := range w.waiting[:min(len(w.waiting), maxBatch)] {
		if size >= maxBatchBytes {
			break
		}
		if q.Record == (control.Record{}) {
			break // it only asks to catch up, which the next call does
		}
		if q.permit != nil && keys[q.Key] {
			break // this batch writes the same key, and permit must see that record
		}
		n++
		if q.permit != nil && !q.permit(w.current(q.Key)) {
			continue
		}
		body, err := q.Encode()
		if err != nil {
			w.log.Error("could not encode a control log record", "kind", q.Kind, "error", err)
			continue
		}
		at := w.known + 1 + geo.Offset(len(entries))
		entries = append(entries, entry.Entry{Offset: at, Time: time.Now().UnixNano(), Subject: []byte(q.Subject()), Body: body})
		records = append(records, q.Record)
		keys[q.Key] = true
		size += len(body)
	}
	if len(entries) == 0 {
		return n, nil
	}
	if err := held.Write(ctx, entries); err != nil {
		return n, err
	}
	var replaced []geo.Offset
	for i, r := range records {
		w.known = entries[i].Offset
		replaced = append(replaced, w.index(r, w.known, time.Now())...)
	}
	return n, held.DeleteEntries(ctx, replaced)
}

// index stores a record and returns the offset of the one that it replaces. A record may be seen again after an
// interrupted read.
func (w *Writer) index(r control.Record, at geo.Offset, written time.Time) (replaced []geo.Offset) {
	if r.Kind.Once() {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch before, ok := w.offsets[r.Key]; {
	case ok && before > at:
		return []geo.Offset{at}
	case ok && before < at:
		replaced = append(replaced, before)
	}
	w.latest.Put(r, written)
	w.offsets[r.Key] = at
	return replaced
}

// catchUp reads the records that the Writer has not seen: initially all, later those of other nodes and its own
// unacknowledged writes. It deletes replaced records, as their writer would.
func (w *Writer) catchUp(ctx context.Context, held Log) error {
	extent, err := held.Extent(ctx)
	if err != nil {
		return err
	}
	if extent.Last != w.known {
		err = w.read(ctx, held, extent)
	}
	if err == nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.loaded, w.ended = true, w.known
	}
	return err
}

func (w *Writer) read(ctx context.Context, held Log, extent geo.Extent) error {
	if extent.Last < w.known { // the log was recreated
		w.known = 0
		w.mu.Lock()
		w.latest, w.offsets = control.Latest{}, map[string]geo.Offset{}
		w.mu.Unlock()
	}
	var replaced []geo.Offset
	for e, err := range held.Entries(ctx, geo.Range{First: w.known + 1, Last: extent.Last}) {
		if err != nil {
			return err
		}
		r, err := control.Decode(e.Body)
		if err != nil {
			w.log.Warn("skipping an invalid control log record", "offset", e.Offset, "error", err)
			continue
		}
		replaced = append(replaced, w.index(r, e.Offset, e.When())...)
	}
	if err := held.DeleteEntries(ctx, replaced); err != nil {
		return err
	}
	w.known = extent.Last
	return nil
}
