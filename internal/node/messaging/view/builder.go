package view

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"sync"
	"time"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// retryDelay is the delay after an error.
	retryDelay = 500 * time.Millisecond
	// skipMargin is the number of offsets skipped if the view's tail may be lost. It exceeds what is written between
	// two syncs. Holes are recognized by this length, so it must not change.
	skipMargin = 1_000_000
	// checkpointInterval is the interval at which a Builder saves a checkpoint and trims the view.
	checkpointInterval = 10 * time.Second
)

// errBehind reports that a local replica was truncated below its merged position. The next run retries.
var errBehind = errors.New("waiting for a truncated replica to catch up")

// Config configures a Builder.
type Config struct {
	// View identifies the view's stream.
	View geo.CommitLog
	// Logs are the inputs. There must be at least one.
	Logs []geo.CommitLog
	// Holder provides the local copies, which may not exist yet. Their readers fail at damage, which is then retried.
	Holder mirror.Holder
	// Entries reads a range of an input or of the view, without waiting for new entries.
	Entries func(context.Context, geo.CommitLog, geo.Range) iter.Seq2[*entry.Entry, error]
	// Missing returns the offsets of the view in a range that have no entry.
	Missing func(context.Context, geo.Range) (geo.Ranges, error)
	// Open opens the view, and creates it if necessary.
	Open func(context.Context) (mirror.Replica, error)
	// Remove deletes the view's entries before first, and those at offsets.
	Remove func(ctx context.Context, first geo.Offset, offsets []geo.Offset) error
	// Inspect finds the entries that the view has lost.
	Inspect func(context.Context) (*inspection, error)
	// Position returns the value that SetPosition last stored with the view, or "".
	Position    func(context.Context) (string, error)
	SetPosition func(context.Context, string) error
	// TailSafe reports whether the view's tail is known to be intact. Settle records that a possible loss has been
	// repaired.
	TailSafe func(context.Context) (bool, error)
	Settle   func(context.Context) error
	// Ceiling, if set, bounds the offsets that a view ending at last had used before it was restored or copied.
	Ceiling func(last geo.Offset) (geo.Offset, error)
	// Report is called with the reason when the view stalls, and with "" when it resumes.
	Report func(problem string)
	// Pruned, if set, is called when the view lacks all entries that its logs lacked at a time.
	Pruned func(asOf time.Time)
	// CheckpointFile stores the Builder's checkpoints.
	CheckpointFile string
	// MaxAge returns the current age limit. Nil or 0 means no limit.
	MaxAge func() time.Duration
	Logger *slog.Logger
}

// Builder writes a view.
type Builder struct{ Config }

// Run merges until ctx is cancelled, and retries after errors.
func (b *Builder) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	restores := make(chan restoreRequest)
	wg.Go(func() { b.prune(ctx, restores) })
	defer b.Report("")
	lastErr := ""
	for ctx.Err() == nil {
		err := b.merge(ctx, restores)
		if ctx.Err() != nil {
			return
		}
		text := fmt.Sprint(err)
		if text != lastErr {
			b.Logger.Warn("the merged view stopped, resuming from its last entry", "error", err)
			lastErr = text
		}
		b.Report(text)
		sys.Sleep(ctx, retryDelay)
	}
}

// merger is one run of a Builder, which starts at the view's last entry. It is owned by the goroutine that called
// merge.
type merger struct {
	*Builder
	view        mirror.Replica
	appender    mirror.Appender
	last        geo.Offset // last offset passed to the appender
	vector      Vector
	epochs      map[geo.CommitLog]geo.Epochs
	horizon     *dedupe.Horizon
	applied     *watermark
	warnedAt    time.Time // last warning about the key capacity
	checkpoints []checkpoint
	survivors   survivors // after a power failure
	recovering  bool      // a possible loss has not been repaired yet
	proof       geo.Offset
	out         []entry.Entry // scratch
	headers     []byte        // scratch for the headers of out
}

// batch holds entries from a reader, which may reuse them once done is closed.
type batch struct {
	log     geo.CommitLog
	epochs  geo.Epochs
	entries []entry.Entry
	done    chan struct{}
}

func (b *Builder) merge(ctx context.Context, restores <-chan restoreRequest) error {
	m := &merger{Builder: b, epochs: map[geo.CommitLog]geo.Epochs{}, applied: &watermark{}, horizon: dedupe.NewHorizon(dedupe.HorizonConfig{})}
	if err := m.begin(ctx); err != nil {
		return err
	}
	defer m.appender.Close()
	b.Report("")
	ctx, cancel := context.WithCancel(ctx)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()
	batches := make(chan batch)
	in := inputs{Builder: b, conflicts: &conflicts{report: b.Report, of: map[geo.CommitLog]string{}}}
	for _, log := range b.Logs {
		from := m.vector[log].Offset + 1
		readers.Go(func() { in.read(ctx, log, from, batches) })
	}
	notes := time.NewTicker(checkpointInterval)
	defer notes.Stop()
	for {
		select {
		case <-ctx.Done():
			return m.saveCheckpoint(context.WithoutCancel(ctx))
		case <-m.appender.Done():
			return m.appender.Err()
		case <-notes.C:
			if err := errors.Join(m.settle(ctx), m.saveCheckpoint(ctx), m.trim(ctx)); err != nil {
				return err
			}
		case request := <-restores:
			request.done <- m.restore(ctx, request.inspection)
		case next := <-batches:
			err := m.mergeBatch(ctx, next)
			close(next.done)
			if err != nil {
				return err
			}
		}
	}
}

// begin recovers the view's end and merge position.
func (m *merger) begin(ctx context.Context) error {
	var err error
	if m.view, err = m.Open(ctx); err != nil {
		return err
	}
	extent, err := m.view.Extent(ctx)
	if err != nil {
		return err
	}
	m.last = extent.Last
	if m.vector, err = m.lastVector(ctx, extent); err != nil {
		return err
	}
	var ceiling geo.Offset
	if m.Ceiling != nil {
		if ceiling, err = m.Ceiling(m.last); err != nil {
			return err
		}
	}
	safe, err := m.TailSafe(ctx)
	if err != nil {
		return err
	}
	m.checkpoints = m.readCheckpoints()
	m.recovering = !safe || m.last < ceiling
	if m.recovering {
		if err := m.rewind(ctx, extent); err != nil {
			return err
		}
	}
	if err := m.loadHorizon(ctx); err != nil {
		return err
	}
	m.applied.set(m.last)
	if m.appender, err = m.view.Append(ctx, m.last, m.applied.set); err != nil {
		return err
	}
	if !m.recovering {
		return nil
	}
	used := max(m.last, ceiling)
	if used == 0 {
		m.recovering = false
		return m.Settle(ctx)
	}
	m.Logger.Warn("the newest entries of the merged view may have been lost; they are merged again at new offsets", "last", m.last)
	margins := (used-m.last+skipMargin-1)/skipMargin + 1 // only whole margins are recognized as skipped
	through := m.last + margins*skipMargin
	if err := m.appender.Skip(ctx, through); err != nil {
		return errors.Join(err, m.appender.Close())
	}
	m.last = through
	return nil
}

// settle records that a possible loss is repaired, once the view has stored an entry whose vector is beyond the old
// position.
func (m *merger) settle(ctx context.Context) error {
	if !m.recovering || m.proof == 0 || !m.applied.reached(m.proof) {
		return nil
	}
	m.recovering = false
	return m.Settle(ctx)
}

// mergeBatch merges a batch.
func (m *merger) mergeBatch(ctx context.Context, b batch) error {
	m.out, m.headers = m.out[:0], m.headers[:0]
	for i := range b.entries {
		e := &b.entries[i]
		if e.Offset <= m.vector[b.log].Offset {
			continue
		}
		fresh, err := m.fresh(ctx, b.log, e)
		if err != nil {
			return err
		}
		m.vector[b.log] = At{Epoch: b.epochs.At(e.Offset), Offset: e.Offset}
		if !fresh || m.survivors.has(b.log, e) {
			continue
		}
		m.last++
		if m.recovering && m.proof == 0 && m.survivors.passed(m.vector) {
			m.proof = m.last
		}
		begin := len(m.headers)
		m.headers = put(m.headers, m.vector.Text(b.log), e.Header)
		m.out = append(m.out, entry.Entry{
			Offset: m.last, Time: e.Time, Kept: e.Kept, Subject: e.Subject, Header: m.headers[begin:len(m.headers):len(m.headers)], Body: e.Body,
		})
	}
	if len(m.out) > 0 {
		if err := m.appender.Append(ctx, m.out); err != nil {
			return err
		}
	}
	return m.settle(ctx)
}

// fresh reports whether an entry's key is not in the view yet.
func (m *merger) fresh(ctx context.Context, log geo.CommitLog, e *entry.Entry) (bool, error) {
	c := copyOf(log, e)
	found := m.horizon.Classify(c)
	for ; found.Verdict == dedupe.Forgotten; found = m.horizon.Classify(c) {
		for _, stretch := range found.Read {
			err := m.keys(ctx, stretch, m.horizon.Recall)
			if missing := errors.Is(err, mirror.ErrNoLog) || errors.Is(err, errBehind); err != nil && !(found.Sample && missing) {
				return false, err
			}
		}
		m.horizon.Recalled()
	}
	if found.Unsure && time.Since(m.warnedAt) > time.Minute {
		m.warnedAt = time.Now()
		m.Logger.Warn("too many keys within a few minutes; a duplicate may enter the merged view", "from", log.Stream(), "offset", e.Offset)
	}
	return found.Verdict == dedupe.Fresh, nil
}

func copyOf(log geo.CommitLog, e *entry.Entry) dedupe.Copy {
	c := dedupe.Copy{
		Place: dedupe.Place{Log: log, Offset: e.Offset}, Key: string(entry.Value(e.Header, entry.MessageID)), Stored: e.When(),
	}
	if e.Kept > 0 {
		c.Here = time.Unix(0, e.Kept)
	}
	return c
}

// keys calls each for the entries of a range. It fails while a truncated replica lacks some of them.
func (m *merger) keys(ctx context.Context, stretch dedupe.Span, each func(dedupe.Copy)) error {
	held, err := m.Holder.Held(ctx, stretch.Log)
	if err != nil {
		return err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return err
	}
	if extent.Last < stretch.Last {
		return fmt.Errorf("%w: %s ends at %d and was merged up to %d", errBehind, stretch.Log, extent.Last, stretch.Last)
	}
	for e, err := range m.Entries(ctx, stretch.Log, stretch.Range) {
		if err != nil {
			return err
		}
		each(copyOf(stretch.Log, e))
	}
	return nil
}

// prune removes entries from the view that were deleted, purged or expired in its logs, until ctx is cancelled. Its
// progress is not persisted, so it starts with all known removals, which is idempotent.
//
// Lost entries are restored first, because trimming the view could remove their holes.
func (b *Builder) prune(ctx context.Context, restores chan<- restoreRequest) {
	f := pruner{Builder: b, pruned: map[geo.CommitLog]pruned{}}
	for ctx.Err() == nil {
		began := time.Now()
		err := b.repair(ctx, restores)
		sys.Task{Name: "restore the lost entries of a merged view", Log: b.View.Stream()}.Report(ctx, err)
		if err != nil {
			sys.Sleep(ctx, pruneInterval+min(5*time.Since(began), time.Minute)) // an attempt interrupts merging
			continue
		}
		err = f.runOnce(ctx)
		more := err == nil && f.busy
		if errors.Is(err, mirror.ErrNoLog) {
			err = nil // the view or a replica has yet to be created
		}
		sys.Task{Name: "remove deleted entries from a merged view", Log: b.View.Stream()}.Report(ctx, err)
		if more {
			continue
		}
		if err == nil && b.Pruned != nil {
			b.Pruned(began)
		}
		sys.Sleep(ctx, pruneInterval)
	}
}
