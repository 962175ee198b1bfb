// Package statelog stores the state of one part's cursors as a snapshot and the batches of changes that follow it.
//
//	log, batches, err := statelog.Open(ctx, cfg) // fences the previous leader
//	err = log.Write(ctx, batch, log.NeedsSnapshot())
//
// # Fencing
//
// Each record is appended on the condition that the writer's previous one is still the last. A new leader appends a record
// with a new epoch before it reads, so it reads everything that its predecessor has committed, and the predecessor can commit
// nothing more. Only the records before a committed snapshot are trimmed, which no later leader needs.
//
// # Format
//
// A record has a version byte, a byte of flags, the epoch and its index in the epoch as 8 bytes each, and a piece of a batch.
// A reader ignores an incomplete batch. After a missing or unknown record, it ignores everything before the next snapshot.
// A damaged log thus yields an earlier state, from which messages are delivered again. An exclusive log has no copy at another
// broker, so it keeps its last two snapshots.
package statelog

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"time"

	"geomq/internal/sys"
)

var (
	// ErrConflict is returned by a Stream that has refused a record because of its condition.
	ErrConflict = errors.New("another record was appended first")
	// ErrFenced means that another leader has opened the log.
	ErrFenced = errors.New("another broker has taken over the cursors")
)

// Record is a stored record. The zero value stands for none.
type Record struct {
	Sequence uint64
	Data     []byte
}

// Stream stores the records of one log. Their sequences grow, but need not be consecutive.
type Stream interface {
	// Append stores a record if the last one has the sequence after. Following an error other than ErrConflict, the record
	// may have been stored, or may still be stored later.
	Append(ctx context.Context, after uint64, data []byte) (sequence uint64, err error)
	// Last returns the last record.
	Last(ctx context.Context) (Record, error)
	// Next returns the first record after a sequence.
	Next(ctx context.Context, after uint64) (Record, error)
}

// Config describes a Log.
type Config struct {
	Stream Stream
	// MaxRecord is the size limit of a record, in bytes.
	MaxRecord int
	// Exclusive is set if no other broker can write the stream. Open then does not write, and works on a full disk.
	Exclusive bool
	// Report receives the result of each attempt to append.
	Report func(error)
}

const (
	version    = 1
	headerSize = 18

	beginsSnapshot = 1 << 0
	endsBatch      = 1 << 1

	// A snapshot is due when the records since the last one are as large, and have at least minChanges bytes. Each record
	// counts recordCost bytes more, because reading it may take a request.
	minChanges = 256 << 10
	recordCost = 1 << 10
)

// Log is an open log. It is not safe for concurrent use.
type Log struct {
	cfg      Config
	epoch    uint64
	index    uint64 // of the next record
	sequence uint64 // of the last record
	budget   int    // the bytes until a snapshot is due
	// snapshot is the sequence of the last snapshot's first record, and previous that of the one before it.
	snapshot, previous uint64
}

// Open takes over a log, and returns its last snapshot and the later batches.
func Open(ctx context.Context, cfg Config) (*Log, [][]byte, error) {
	last, err := cfg.Stream.Last(ctx)
	if err != nil {
		return nil, nil, err
	}
	l := &Log{cfg: cfg, epoch: rand.Uint64(), sequence: last.Sequence}
	// An empty log has nothing to deliver from. If two leaders open it, the first to write fences the other.
	if last.Sequence > 0 && !cfg.Exclusive {
		if err := l.append(ctx, 0, nil); err != nil {
			return nil, nil, err
		}
	}
	var r replay
	for after := uint64(0); after < last.Sequence; {
		record, err := cfg.Stream.Next(ctx, after)
		if err != nil {
			return nil, nil, err
		}
		if record.Sequence == 0 || record.Sequence > last.Sequence { // a later leader has trimmed the log
			return nil, nil, ErrFenced
		}
		r.add(record.Data)
		if len(record.Data) >= headerSize && record.Data[1]&beginsSnapshot != 0 {
			l.snapshot = record.Sequence
		}
		after = record.Sequence
	}
	return l, r.batches, nil
}

// NeedsSnapshot reports whether the next batch must be a snapshot.
func (l *Log) NeedsSnapshot() bool { return l.budget <= 0 }

// Write blocks until a batch is committed. It returns ErrFenced or the error of ctx, after which the batch may or may not be
// committed, and the Log must not be used.
func (l *Log) Write(ctx context.Context, batch []byte, isSnapshot bool) error {
	var flags byte
	l.budget -= len(batch) + recordCost
	if isSnapshot {
		flags = beginsSnapshot
		l.budget = max(len(batch), minChanges)
	}
	for {
		size := min(len(batch), l.cfg.MaxRecord-headerSize)
		if size == len(batch) {
			flags |= endsBatch
		}
		if err := l.append(ctx, flags, batch[:size]); err != nil {
			return err
		}
		if flags&beginsSnapshot != 0 {
			l.previous = l.snapshot
			l.snapshot = l.sequence
		}
		if flags&endsBatch != 0 {
			return nil
		}
		batch = batch[size:]
		flags = 0
	}
}

// Obsolete returns the sequence before which the stream may be trimmed.
func (l *Log) Obsolete() uint64 {
	if l.cfg.Exclusive {
		return max(l.previous, 1)
	}
	return l.snapshot
}

// NeedsSpare reports whether the writer should end with a snapshot, so that no single damaged record loses what it has written.
func (l *Log) NeedsSpare() bool { return l.cfg.Exclusive && l.index > 0 }

// append retries until it knows whether the record is committed.
func (l *Log) append(ctx context.Context, flags byte, piece []byte) error {
	data := append(make([]byte, 0, headerSize+len(piece)), version, flags)
	data = binary.BigEndian.AppendUint64(data, l.epoch)
	data = binary.BigEndian.AppendUint64(data, l.index)
	data = append(data, piece...)
	backoff := sys.Backoff{Min: 2 * time.Millisecond, Max: 200 * time.Millisecond}
	for {
		sequence, err := l.cfg.Stream.Append(ctx, l.sequence, data)
		if errors.Is(err, ErrConflict) {
			sequence, err = l.findEarlierAttempt(ctx, data)
		}
		if errors.Is(err, ErrFenced) {
			return err
		}
		l.cfg.Report(err)
		if err == nil {
			l.sequence = sequence
			l.index++
			return nil
		}
		if !sys.Sleep(ctx, backoff.Next()) {
			return context.Cause(ctx)
		}
	}
}

// findEarlierAttempt returns the sequence of a record that was refused because it had been stored already.
func (l *Log) findEarlierAttempt(ctx context.Context, data []byte) (uint64, error) {
	next, err := l.cfg.Stream.Next(ctx, max(l.sequence, 1)-1)
	if err == nil && next.Sequence != l.sequence && l.sequence > 0 { // the previous record was trimmed or lost
		return 0, ErrFenced
	}
	if err == nil {
		next, err = l.cfg.Stream.Next(ctx, l.sequence)
	}
	switch {
	case err != nil:
		return 0, err
	case next.Sequence == 0: // the conflicting record is not committed yet
		return 0, ErrConflict
	case bytes.Equal(next.Data, data):
		return next.Sequence, nil
	}
	return 0, ErrFenced
}

// Snapshot returns a record that has a whole snapshot, for a log that is not open.
func Snapshot(batch []byte) []byte {
	header := make([]byte, headerSize)
	header[0] = version
	header[1] = beginsSnapshot | endsBatch
	return append(header, batch...)
}

// Replay returns the last snapshot and the later batches in the records of a log that is not open.
func Replay(records [][]byte) (batches [][]byte) {
	var r replay
	for _, data := range records {
		r.add(data)
	}
	return r.batches
}

// replay assembles batches from records.
type replay struct {
	batches [][]byte

	intact       bool // no record is missing since the beginning of a snapshot
	epoch, index uint64
	partial      []byte
	inSnapshot   bool
}

func (r *replay) add(data []byte) {
	if len(data) < headerSize || data[0] != version {
		r.intact = false
		return
	}
	flags := data[1]
	epoch := binary.BigEndian.Uint64(data[2:])
	index := binary.BigEndian.Uint64(data[10:])
	switch {
	case flags&beginsSnapshot != 0:
		*r = replay{batches: r.batches, intact: true, epoch: epoch, inSnapshot: true}
	case !r.intact || epoch != r.epoch || index != r.index+1:
		r.intact = false
		return
	}
	r.index = index
	r.partial = append(r.partial, data[headerSize:]...)
	if flags&endsBatch == 0 {
		return
	}
	if r.inSnapshot {
		r.batches = nil
	}
	r.batches = append(r.batches, r.partial)
	r.partial = nil
	r.inSnapshot = false
}
