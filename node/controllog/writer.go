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
	"geomq/geo/sleep"
)

const (
	// Retention is how old a record becomes before the control log forgets it.
	Retention = 30 * 24 * time.Hour
	// mostWaiting is how many records wait for the control log; while its broker
	// is away the newest are dropped, and said so.
	mostWaiting = 4096
	// againEvery is how often records are looked for that must be written again.
	againEvery = time.Hour
	// atOnce is how many records go to the disk together at most.
	atOnce = 256
)

// Log is a region's control log as its writers need it.
type Log interface {
	Extent(ctx context.Context) (geo.Extent, error)
	// Entries reads what there is of r, and waits for nothing that has yet to be written.
	Entries(ctx context.Context, r geo.Range) iter.Seq2[*entry.Entry, error]
	// Write appends the next entries and returns when they are on the disk. It fails where
	// somebody else has written at their offsets.
	Write(ctx context.Context, entries []entry.Entry) error
	DeleteEntries(ctx context.Context, offsets []geo.Offset) error
}

// Writer writes this region's records into its control log. In a cluster
// every node writes its own: what others wrote since is read before each record.
type Writer struct {
	log   *slog.Logger
	queue chan queued

	// Of the goroutine that writes.
	waiting []queued              // taken out of queue, and not written yet
	offsets map[string]geo.Offset // where the last record of a key stands
	known   geo.Offset            // everything up to it is in latest and offsets

	urged chan struct{} // holds a token while there may be something in urgent

	mu     sync.Mutex // guards what follows, against others than that goroutine
	latest control.Latest
	learnt bool       // latest has all that runs before this one wrote
	ended  geo.Offset // known, for others
	urgent []queued   // what must not be lost
}

// queued is a record to be written; written, if any, is closed when it is.
type queued struct {
	control.Record
	written chan struct{}
	// permit, if any, has the last word before the record is written, knowing the
	// one that stands under its key and where.
	permit func(last control.Record, at geo.Offset) bool
}

// NewWriter returns a Writer that tells log what it could not write.
func NewWriter(log *slog.Logger) *Writer {
	return &Writer{log: log, queue: make(chan queued, mostWaiting), urged: make(chan struct{}, 1), offsets: map[string]geo.Offset{}}
}

// Put hands a record over; it never waits. What it returns is closed when the record
// is written.
func (w *Writer) Put(r control.Record) (written <-chan struct{}) {
	q := queued{Record: r, written: make(chan struct{})}
	select {
	case w.queue <- q:
	default:
		w.log.Error("the control log is not written: a record is lost", "kind", r.Kind, "text", r.Text)
	}
	return q.written
}

// Insist hands over a record that is never dropped: it waits for the control log as
// long as the process lives. What it returns is closed when the record is written, or
// when permit did not permit it. The zero Record only has everything read that
// others have written.
func (w *Writer) Insist(r control.Record, permit func(control.Record, geo.Offset) bool) (written <-chan struct{}) {
	q := queued{r, make(chan struct{}), permit}
	w.mu.Lock()
	w.urgent = append(w.urgent, q)
	w.mu.Unlock()
	select {
	case w.urged <- struct{}{}:
	default:
	}
	return q.written
}

// End is how far the control log has been read and written.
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

// All are the records of one kind that stand in the control log.
func (w *Writer) All(kind control.Kind) []control.Record {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.latest.All(kind)
}

// Last is what stands under a key; known is false until the control log was read.
func (w *Writer) Last(key string) (r control.Record, known bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r, _ = w.latest.Of(key)
	return r, w.learnt
}

// Run brings records into held, the control log, until ctx ends; what it could not
// write then is written first by the next call. Only the node that leads, if there
// are several, writes again what retention would forget.
func (w *Writer) Run(ctx context.Context, held Log, leads func(context.Context) bool) {
	for w.learn(ctx, held) != nil {
		if sleep.For(ctx, time.Second); ctx.Err() != nil {
			return
		}
	}
	ticker := time.NewTicker(againEvery)
	defer ticker.Stop()
	w.again(ctx, leads)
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
		case <-w.urged:
			w.waiting = append(w.waiting, w.takeUrgent()...)
		case <-ticker.C:
			w.again(ctx, leads)
		}
	}
}

// again has written once more what is still true and old.
func (w *Writer) again(ctx context.Context, leads func(context.Context) bool) {
	if !leads(ctx) {
		return
	}
	for _, r := range w.latest.Due(time.Now(), Retention) {
		w.waiting = append(w.waiting, queued{Record: r})
	}
}

// writeWaiting writes what waits, and tries again for as long as that takes.
func (w *Writer) writeWaiting(ctx context.Context, held Log) {
	for len(w.waiting) > 0 && ctx.Err() == nil {
		n, err := w.writeNext(ctx, held)
		if err == nil {
			for _, q := range w.waiting[:n] {
				if q.written != nil {
					close(q.written)
				}
			}
			w.waiting = w.waiting[n:]
			continue
		}
		if ctx.Err() == nil {
			w.log.Warn("could not write the control log, trying again", "error", err)
			sleep.For(ctx, time.Second)
		}
	}
}

// writeNext writes the records that wait, since the disk takes its time, up to one that depends on
// them. It returns how many are done with when they are on the disk, and takes out those that
// they replace.
func (w *Writer) writeNext(ctx context.Context, held Log) (n int, err error) {
	if err := w.learn(ctx, held); err != nil || w.waiting[0].Record == (control.Record{}) {
		return 1, err
	}
	var records []control.Record
	var entries []entry.Entry
	keys := map[string]bool{}
	for _, q := range w.waiting[:min(len(w.waiting), atOnce)] {
		if q.Record == (control.Record{}) || q.permit != nil && keys[q.Key] {
			break
		}
		n++
		if q.permit != nil {
			if last, _ := w.Last(q.Key); !q.permit(last, w.offsets[q.Key]) {
				continue
			}
		}
		body, err := q.Encode()
		if err != nil {
			w.log.Error("a record can't be written", "kind", q.Kind, "error", err)
			continue
		}
		at := w.known + 1 + geo.Offset(len(entries))
		entries = append(entries, entry.Entry{Offset: at, Time: time.Now().UnixNano(), Subject: []byte(q.Subject()), Body: body})
		records, keys[q.Key] = append(records, q.Record), true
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
		replaced = append(replaced, w.note(r, w.known, time.Now())...)
	}
	return n, held.DeleteEntries(ctx, replaced)
}

// note takes in a record and returns where the one stands that it replaces. What
// was read before may come again, if reading broke off.
func (w *Writer) note(r control.Record, at geo.Offset, written time.Time) (replaced []geo.Offset) {
	if r.Kind.Once() {
		return nil
	}
	switch before, ok := w.offsets[r.Key]; {
	case ok && before > at:
		return []geo.Offset{at}
	case ok && before < at:
		replaced = append(replaced, before)
	}
	w.mu.Lock()
	w.latest.Put(r, written)
	w.mu.Unlock()
	w.offsets[r.Key] = at
	return replaced
}

// learn takes in what the control log holds and this writer does not know: all of
// it at first, then what other nodes have written, or this one without hearing of
// it. Of two records with a key the first is taken out, as by who wrote the second.
func (w *Writer) learn(ctx context.Context, held Log) error {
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
		w.learnt, w.ended = true, w.known
	}
	return err
}

// read is learn's.
func (w *Writer) read(ctx context.Context, held Log, extent geo.Extent) error {
	if extent.Last < w.known { // it was made anew
		w.offsets, w.known = map[string]geo.Offset{}, 0
		w.mu.Lock()
		w.latest = control.Latest{}
		w.mu.Unlock()
	}
	var replaced []geo.Offset
	for e, err := range held.Entries(ctx, geo.Range{First: w.known + 1, Last: extent.Last}) {
		if err != nil {
			return err
		}
		r, err := control.Decode(e.Body)
		if err != nil {
			w.log.Warn("the control log holds what is no record", "offset", e.Offset, "error", err)
			continue
		}
		replaced = append(replaced, w.note(r, e.Offset, e.When())...)
	}
	if err := held.DeleteEntries(ctx, replaced); err != nil {
		return err
	}
	w.known = extent.Last
	return nil
}
