package logreader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logstore"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	// maxFollowerLag is how many entries a follower's copy may be behind its leader's when a Reader begins to use it.
	maxFollowerLag = 4096
	// staleTimeout is how long a Reader waits at a follower that is not following a leader.
	staleTimeout = 5 * time.Second
	// batchesPerWindow is the ratio of a Reader's window to the size of its batches.
	batchesPerWindow = 32
	// maxIdleBuffer is the number of bytes that a Reader may keep allocated while its log is idle.
	maxIdleBuffer = 16 << 10
)

// Waking up for each entry of a busy log delays producers on a saturated machine. While they are busy, a Reader that has
// read busyEntries since it last waited pauses for busyInterval.
const (
	busyEntries  = 100
	busyInterval = 10 * time.Millisecond
)

// A replica makes a hole just before it records the reason, and most repairs are quick. A Reader therefore retries at damage
// after each damageInterval. Next reports it after damageTimeout, and NextStored after storedDamageTimeout.
const (
	damageInterval      = 100 * time.Millisecond
	damageTimeout       = 2 * time.Second
	storedDamageTimeout = 300 * time.Millisecond
)

// Source identifies a log, and the broker that reads it.
type Source struct {
	ID    geo.CommitLog
	Store *logstore.Store
	// Conn reaches the Servers of the other brokers.
	Conn *nats.Conn
}

// Reader returns a CommitLog's entries in order, in canonical form for both origins and replicas. It passes every hole, unless
// StopAtDamage was called. One goroutine may read, and any may call Close.
type Reader struct {
	log        Source
	batchBytes int
	next       geo.Offset
	rule       *part.Checked // nil unless the Reader stops at damage
	damagedAt  time.Time     // when the Reader first found next to be damaged, or zero

	local   part.Store // nil while the Reader uses the leader's copy
	batch   part.Batch // of local
	current time.Time  // when local was last seen to be current
	recent  int        // entries read since the last wait
	leader  leaderReader

	closed context.Context
	close  context.CancelFunc
}

// Open opens a Reader at from, or at the first retained offset after it. info is the log's current one. Open returns
// logstore.ErrBeyondEnd if from is after the next offset to be written. window limits the Reader's memory use in bytes, unless a
// single entry is larger.
func Open(log Source, info *server.StreamInfo, from geo.Offset, window int) (*Reader, error) {
	end := geo.Offset(info.State.LastSeq)
	if from == 0 || from > end+1 {
		return nil, fmt.Errorf("read %s from %d: %w: it ends at %d", log.ID, from, logstore.ErrBeyondEnd, end)
	}
	r := &Reader{log: log, batchBytes: max(window/batchesPerWindow, 1), next: from}
	r.leader = leaderReader{log: log, batchBytes: min(max(window/4, 1), maxReplyBytes)}
	r.leader.route.created = info.Created
	r.closed, r.close = context.WithCancel(context.Background())
	r.leader.closed = r.closed
	r.openLocal(end)
	if r.local == nil && !log.Store.Clustered() {
		return nil, r.readError(part.ErrNoCopy)
	}
	return r, nil
}

// openLocal switches to this broker's copy, if that is current and not far behind end.
func (r *Reader) openLocal(end geo.Offset) {
	if !r.log.Store.Follows(r.log.ID) {
		return
	}
	if local, err := r.log.Store.Open(r.log.ID); err == nil && local.Extent().Last+maxFollowerLag >= end {
		r.local = local
		r.current = time.Now()
	}
}

// StopAtDamage makes the Reader pass only the holes that have a recorded reason. At any other it returns a *part.DamageError, and
// remains usable. It is for callers that deliver or derive messages.
func (r *Reader) StopAtDamage(reasons part.Reasons) {
	r.rule = part.NewChecked(r.log.ID, nil, reasons) // Pass needs no Store
}

// BypassCache makes the Reader read the disk where it can, until it reaches the log's end. A slow scan then does not evict the
// chunks of other readers.
func (r *Reader) BypassCache() {
	r.batch.Uncached = true
	r.batch.Sequential = true // or a chunk that two batches share would be decoded twice
}

// Next waits for entries and returns some. They are valid until the next call. An error of ctx leaves the Reader usable. After
// ErrReader or jsapi.ErrClosed, open a new Reader after the last entry received.
func (r *Reader) Next(ctx context.Context) ([]entry.Entry, error) { return r.read(ctx, true) }

// NextChunks is like Next for a caller that reads each entry once. It also returns the stored chunks that the entries include whole,
// if it has read this broker's copy. With storedOnly, it waits until that copy has the entries in a stored chunk.
func (r *Reader) NextChunks(ctx context.Context, storedOnly bool) ([]entry.Entry, []chunk.Packed, error) {
	r.batch.Sequential = true
	r.batch.StoredOnly = storedOnly
	entries, err := r.read(ctx, true)
	r.batch.StoredOnly = false
	if err != nil {
		return nil, nil, err
	}
	return entries, slices.DeleteFunc(r.batch.Chunks, func(c chunk.Packed) bool { return c.Offsets.Last >= r.next }), nil
}

// NextStored is like Next, but returns no entries instead of waiting for some to be written.
func (r *Reader) NextStored(ctx context.Context) ([]entry.Entry, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return r.read(ctx, false)
}

func (r *Reader) read(ctx context.Context, wait bool) ([]entry.Entry, error) {
	for {
		entries, err := r.attempt(ctx, wait)
		if len(entries) > 0 { // the next call meets the error again
			r.next = entries[len(entries)-1].Offset + 1
			r.damagedAt = time.Time{}
			return entries, nil
		}
		if _, damaged := errors.AsType[*part.DamageError](err); damaged {
			err = r.awaitRepair(ctx, err, wait)
		} else if err == nil {
			return nil, nil
		}
		if err != nil && !errors.Is(err, errReadAgain) {
			return nil, err
		}
	}
}

// errReadAgain means that an attempt has waited, or has switched to another copy.
var errReadAgain = errors.New("read again")

// awaitRepair pauses before the next attempt, and returns damage if that has lasted too long.
func (r *Reader) awaitRepair(ctx context.Context, damage error, wait bool) error {
	timeout := storedDamageTimeout
	if wait {
		timeout = damageTimeout
	}
	if r.damagedAt.IsZero() {
		r.damagedAt = time.Now()
	}
	if !sys.Sleep(ctx, damageInterval) {
		return context.Cause(ctx)
	}
	if time.Since(r.damagedAt) < timeout {
		return nil
	}
	return damage
}

// attempt reads one batch. It returns neither entries nor an error only at the log's end, and if wait is not set.
func (r *Reader) attempt(ctx context.Context, wait bool) ([]entry.Entry, error) {
	switch {
	case r.closed.Err() != nil:
		return nil, fmt.Errorf("read %s: %w", r.log.ID, jsapi.ErrClosed)
	case r.local == nil:
		return r.readLeader(ctx, wait)
	}
	return r.readLocal(ctx, wait)
}

func (r *Reader) readLocal(ctx context.Context, wait bool) ([]entry.Entry, error) {
	appended := r.local.Appended()
	complete := !wait && r.log.Store.Leads(r.log.ID) // a follower may not have applied the newest entries
	failure := r.local.ReadBatch(r.next, r.batchBytes, &r.batch)
	if errors.Is(failure, part.ErrClosed) {
		return nil, r.localClosed()
	}
	suspectCorrupt(r.log.Store, r.log.ID, &r.batch)
	if (failure != nil || r.inDoubt(&r.batch)) && !r.log.Store.Leads(r.log.ID) {
		r.local = nil
		return nil, errReadAgain
	}
	entries, err := r.accept(&r.batch, failure)
	r.recent += len(entries)
	switch {
	case len(entries) > 0 || err != nil || complete:
		return entries, err
	case !wait || r.stale():
		r.local = nil
		return nil, errReadAgain
	}
	return nil, r.await(ctx, appended)
}

// localClosed switches to the leader, because a cluster may have moved the copy to another broker.
func (r *Reader) localClosed() error {
	if !r.log.Store.Clustered() {
		return r.readError(part.ErrClosed)
	}
	r.local = nil
	return errReadAgain
}

// inDoubt reports whether the leader's copy may give another result than the follower's batch b.
func (r *Reader) inDoubt(b *part.Batch) bool { return r.log.Store.Clustered() && len(b.Holes) > 0 }

func (r *Reader) readLeader(ctx context.Context, wait bool) ([]entry.Entry, error) {
	r.batch.Reset() // its chunks are not those of the reply
	reply, err := r.leader.read(ctx, r.next, wait)
	if err != nil {
		return nil, err
	}
	entries, err := r.accept(&reply.batch, reply.err)
	next := r.next
	if len(entries) > 0 {
		next = entries[len(entries)-1].Offset + 1
	}
	switch {
	case err != nil:
	case !reply.batch.End:
		r.leader.prefetch(next)
	case len(entries) > 0 || wait:
		r.openLocal(next - 1)
	}
	if wait && len(entries) == 0 && err == nil {
		return nil, errReadAgain
	}
	return entries, err
}

// accept returns the entries of b that the caller may have, and the reason why it may have no more. failure has ended b.
func (r *Reader) accept(b *part.Batch, failure error) ([]entry.Entry, error) {
	for i := 0; r.rule != nil && i < len(b.Holes); i++ {
		if err := r.pass(b.Holes[i]); err != nil {
			damaged := b.Holes[i].Offsets.First
			before, _ := slices.BinarySearchFunc(b.Entries, damaged, func(e entry.Entry, o geo.Offset) int { return int(e.Offset) - int(o) })
			return b.Entries[:before], err
		}
	}
	if failure != nil {
		return b.Entries, r.readError(failure)
	}
	return b.Entries, nil
}

// pass returns a *part.DamageError unless all of a hole has a recorded reason.
func (r *Reader) pass(hole part.HoleError) error {
	for hole.Offsets.Len() > 0 {
		through, err := r.rule.Pass(&hole)
		if err != nil {
			return err
		}
		hole.Offsets.First = through + 1
	}
	return nil
}

// suspectCorrupt has the corrupt entries of b repaired. A missing one is noticed without a reader.
func suspectCorrupt(store *logstore.Store, id geo.CommitLog, b *part.Batch) {
	if slices.ContainsFunc(b.Holes, func(hole part.HoleError) bool { return hole.Corrupt }) {
		store.Suspect(id)
	}
}

// stale reports whether the local copy has not been current for staleTimeout.
func (r *Reader) stale() bool {
	if !r.log.Store.Clustered() || time.Since(r.current) < time.Second {
		return false
	}
	if r.log.Store.Follows(r.log.ID) {
		r.current = time.Now()
	}
	return time.Since(r.current) > staleTimeout
}

// await waits for a write, or until it has released a large buffer, or until the copy must be checked again: in a cluster, and
// while it ends in a hole that a repair may fill. It then returns errReadAgain.
func (r *Reader) await(ctx context.Context, appended <-chan struct{}) error {
	if r.recent >= busyEntries && sys.ProducersBusy() && !sys.Sleep(ctx, busyInterval) {
		return context.Cause(ctx)
	}
	r.recent = 0
	var recheck <-chan time.Time
	if r.log.Store.Clustered() || len(r.batch.Holes) > 0 || cap(r.batch.Buffer) > maxIdleBuffer {
		recheck = time.After(sys.UntilTick(staleTimeout / 2))
	}
	select {
	case <-appended:
	case <-r.closed.Done():
	case <-recheck:
		r.batch = part.Batch{}
	case <-r.local.Closed():
		return r.localClosed()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return errReadAgain
}

func (r *Reader) readError(err error) error {
	return fmt.Errorf("read %s: %w: %w", r.log.ID, ErrReader, err)
}

// Close makes Next return ErrClosed. It is idempotent.
func (r *Reader) Close() error {
	r.close()
	return nil
}
