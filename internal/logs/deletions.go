package logs

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"

	"geomq/broker"
	"geomq/geo"
	"geomq/mirror"
)

// pageSize is the maximum number of deletions that After returns.
const pageSize = 256

// DeletionStore persists the records of a DeletionJournal. broker.Journal implements it.
type DeletionStore interface {
	RecordOf(ctx context.Context, key string) (broker.Record, bool, error)
	Put(ctx context.Context, key string, data []byte) (seq uint64, err error)
	Delete(ctx context.Context, seq uint64) error
}

// DeletionJournal stores the origins' deletion records by log and number.
type DeletionJournal struct {
	store DeletionStore // shared by all logs of this cluster
	// shared indicates that other nodes also write to the store.
	shared bool

	mu       sync.Mutex                       // guards the fields below; not held during store calls
	known    map[geo.CommitLog][]geo.Deletion // cache, from number 1
	reported map[geo.CommitLog][]geo.Region   // regions that have reported since the log was marked unverified
}

// NewDeletionJournal returns a DeletionJournal over store. shared indicates that other nodes also write to it.
func NewDeletionJournal(store DeletionStore, shared bool) *DeletionJournal {
	return &DeletionJournal{store: store, shared: shared, known: map[geo.CommitLog][]geo.Deletion{}, reported: map[geo.CommitLog][]geo.Region{}}
}

func key(log geo.CommitLog, number uint64) string {
	return log.Stream() + "/" + strconv.FormatUint(number, 10)
}

// After returns up to pageSize deletions of a log with numbers above after.
func (j *DeletionJournal) After(ctx context.Context, log geo.CommitLog, after uint64) ([]geo.Deletion, error) {
	known, err := j.UpTo(ctx, log, after+pageSize)
	if err != nil || after >= uint64(len(known)) {
		return nil, err
	}
	return known[after:min(after+pageSize, uint64(len(known)))], nil
}

// UpTo returns a log's deletions from number 1 up to at least limit, as far as they exist. The returned slice is never
// modified.
func (j *DeletionJournal) UpTo(ctx context.Context, log geo.CommitLog, limit uint64) ([]geo.Deletion, error) {
	known, err := j.cached(ctx, log)
	for err == nil && uint64(len(known)) < limit {
		deletion, ok, failed := j.read(ctx, log, uint64(len(known))+1)
		if failed != nil || !ok {
			err = failed
			break
		}
		known = j.addToCache(log, deletion)
	}
	return known, err
}

// cached returns the cached deletions, unless another node has dropped them since.
func (j *DeletionJournal) cached(ctx context.Context, log geo.CommitLog) ([]geo.Deletion, error) {
	j.mu.Lock()
	known := j.known[log]
	j.mu.Unlock()
	if !j.shared || len(known) == 0 {
		return known, nil
	}
	newest := known[len(known)-1]
	deletion, ok, err := j.read(ctx, log, newest.Number)
	if err != nil || ok && deletion.At == newest.At && slices.Equal(deletion.Offsets, newest.Offsets) {
		return known, err
	}
	j.forget(log)
	return nil, nil
}

// All returns all deletions of a log, from number 1.
func (j *DeletionJournal) All(ctx context.Context, log geo.CommitLog) ([]geo.Deletion, error) {
	return j.UpTo(ctx, log, math.MaxUint64)
}

// Last returns the number of a log's last deletion.
func (j *DeletionJournal) Last(ctx context.Context, log geo.CommitLog) (uint64, error) {
	known, err := j.All(ctx, log)
	return uint64(len(known)), err
}

func (j *DeletionJournal) read(ctx context.Context, log geo.CommitLog, number uint64) (deletion geo.Deletion, ok bool, err error) {
	record, ok, err := j.store.RecordOf(ctx, key(log, number))
	if err == nil && ok {
		deletion, err = decode(record.Data)
	}
	if err == nil && ok && deletion.Number != number {
		err = fmt.Errorf("%w: it has number %d", geo.ErrDeletion, deletion.Number)
	}
	if err != nil {
		return geo.Deletion{}, false, fmt.Errorf("read deletion %d of %s: %w", number, log, err)
	}
	return deletion, ok, nil
}

// addToCache caches a deletion unless another goroutine already has.
func (j *DeletionJournal) addToCache(log geo.CommitLog, deletion geo.Deletion) []geo.Deletion {
	j.mu.Lock()
	defer j.mu.Unlock()
	if deletion.Number == uint64(len(j.known[log]))+1 {
		j.known[log] = append(j.known[log], deletion)
	}
	return j.known[log]
}

func (j *DeletionJournal) forget(log geo.CommitLog) {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.known, log)
}

// Drop permanently removes a log's deletions, last first, so that whatever survives a crash starts at number 1. A
// rebuilt replica receives the valid deletions from its holder; stale ones would explain holes that nobody requested.
func (j *DeletionJournal) Drop(ctx context.Context, log geo.CommitLog) error {
	known, err := j.All(ctx, log)
	if err != nil {
		return err
	}
	defer j.forget(log)
	for number := uint64(len(known)); number > 0; number-- {
		record, ok, err := j.store.RecordOf(ctx, key(log, number))
		if err == nil && ok {
			err = j.store.Delete(ctx, record.Seq)
		}
		if err != nil {
			return fmt.Errorf("drop deletion %d of %s: %w", number, log, err)
		}
	}
	return nil
}

// Record stores a deletion durably. Its number must follow the last one. Recording the same deletion again has no
// effect.
func (j *DeletionJournal) Record(ctx context.Context, log geo.CommitLog, deletion geo.Deletion) error {
	known, err := j.UpTo(ctx, log, deletion.Number)
	if err != nil {
		return err
	}
	if deletion.Number > uint64(len(known))+1 {
		return fmt.Errorf("record deletion %d of %s: %w: expected number %d", deletion.Number, log, geo.ErrDeletion, len(known)+1)
	}
	if _, err := j.store.Put(ctx, key(log, deletion.Number), encode(deletion)); err != nil {
		return fmt.Errorf("record deletion %d of %s: %w", deletion.Number, log, err)
	}
	return nil
}

// encode returns a deletion in the wire format of links, including the checksum.
func encode(d geo.Deletion) []byte {
	return mirror.Encode(nil, &mirror.DeletionNote{Deletion: d})
}

func decode(data []byte) (geo.Deletion, error) {
	m, err := mirror.Decode(data)
	if err != nil {
		return geo.Deletion{}, err
	}
	note, ok := m.(*mirror.DeletionNote)
	if !ok {
		return geo.Deletion{}, fmt.Errorf("%w: it is a %s", geo.ErrDeletion, m.Kind())
	}
	return note.Deletion, nil
}
