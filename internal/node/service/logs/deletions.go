package logs

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/mirror"
)

// pageSize is the maximum number of deletions that After returns.
const pageSize = 256

// DeletionStore persists the records of a DeletionJournal. logstore.Journal implements it.
type DeletionStore interface {
	RecordOf(ctx context.Context, key string) (logstore.Record, bool, error)
	Put(ctx context.Context, key string, data []byte) (seq uint64, err error)
	DeleteAll(ctx context.Context, seqs []uint64) error
}

// DeletionJournal stores the origins' deletion records by log and number. A log's records are consecutive. They start
// at number 1, or at a later one once the earlier records have expired.
type DeletionJournal struct {
	store DeletionStore // shared by all logs of this cluster
	// shared indicates that other nodes also write to the store.
	shared bool

	// rebasing holds a *sync.Mutex for each log, which serialises changes of its first number.
	rebasing sync.Map

	mu       sync.Mutex                       // guards the fields below; not held during store calls
	known    map[geo.CommitLog][]geo.Deletion // cache, from the first number
	reported map[geo.CommitLog][]geo.Region   // regions that have reported since the log was marked unverified
}

// NewDeletionJournal returns a DeletionJournal over store. shared indicates that other nodes also write to it.
func NewDeletionJournal(store DeletionStore, shared bool) *DeletionJournal {
	return &DeletionJournal{store: store, shared: shared, known: map[geo.CommitLog][]geo.Deletion{}, reported: map[geo.CommitLog][]geo.Region{}}
}

func key(log geo.CommitLog, number uint64) string {
	return log.Stream() + "/" + strconv.FormatUint(number, 10)
}

// lastNumber returns the number of the last of known, or 0.
func lastNumber(known []geo.Deletion) uint64 {
	if len(known) == 0 {
		return 0
	}
	return known[len(known)-1].Number
}

// following returns those of known, which are consecutive, that are numbered above after.
func following(known []geo.Deletion, after uint64) []geo.Deletion {
	if len(known) == 0 || after < known[0].Number {
		return known
	}
	return known[min(after-known[0].Number+1, uint64(len(known))):]
}

// After returns up to pageSize deletions of a log with numbers above after.
func (j *DeletionJournal) After(ctx context.Context, log geo.CommitLog, after uint64) ([]geo.Deletion, error) {
	known, err := j.load(ctx, log, func(known []geo.Deletion) bool { return len(following(known, after)) >= pageSize })
	page := following(known, after)
	if err != nil || len(page) == 0 {
		return nil, err
	}
	return page[:min(pageSize, len(page))], nil
}

// load returns a log's first deletions. It reads further ones until there are enough. The returned slice is never
// modified.
func (j *DeletionJournal) load(ctx context.Context, log geo.CommitLog, enough func([]geo.Deletion) bool) ([]geo.Deletion, error) {
	known, err := j.cached(ctx, log)
	for err == nil && !enough(known) {
		var deletion geo.Deletion
		var ok bool
		last := lastNumber(known)
		if last == 0 {
			deletion, ok, err = j.readFirst(ctx, log)
		} else {
			deletion, ok, err = j.read(ctx, log, last+1)
		}
		if !ok {
			break
		}
		known = j.addToCache(log, last, deletion)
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
	if err != nil {
		return known, err
	}
	if ok && deletion.At == newest.At && slices.Equal(deletion.Offsets, newest.Offsets) {
		return known, nil
	}
	j.forget(log)
	return nil, nil
}

// All returns all deletions of a log that have not expired.
func (j *DeletionJournal) All(ctx context.Context, log geo.CommitLog) ([]geo.Deletion, error) {
	return j.load(ctx, log, func([]geo.Deletion) bool { return false })
}

// Last returns the number of a log's last deletion, which never expires.
func (j *DeletionJournal) Last(ctx context.Context, log geo.CommitLog) (uint64, error) {
	known, err := j.All(ctx, log)
	return lastNumber(known), err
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

// addToCache caches the deletion that follows number last, unless another goroutine has changed the cache since.
func (j *DeletionJournal) addToCache(log geo.CommitLog, last uint64, deletion geo.Deletion) []geo.Deletion {
	j.mu.Lock()
	defer j.mu.Unlock()
	if last == lastNumber(j.known[log]) {
		j.known[log] = append(j.known[log], deletion)
	}
	return j.known[log]
}

func (j *DeletionJournal) forget(log geo.CommitLog) {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.known, log)
}

// Drop permanently removes a log's deletions, last first, so that whatever survives a crash is consecutive. A rebuilt
// replica receives the valid deletions from its holder; stale ones would explain holes that nobody requested.
func (j *DeletionJournal) Drop(ctx context.Context, log geo.CommitLog) error {
	defer j.lockBase(log)()
	known, err := j.All(ctx, log)
	if err != nil {
		return err
	}
	defer j.forget(log)
	var keys []string
	for _, d := range slices.Backward(known) {
		keys = append(keys, key(log, d.Number))
	}
	if err = j.remove(ctx, keys...); err == nil {
		err = j.clearBase(ctx, log)
	}
	if err != nil {
		return fmt.Errorf("drop the deletions of %s: %w", log, err)
	}
	return nil
}

// remove removes those records that exist, in order.
func (j *DeletionJournal) remove(ctx context.Context, keys ...string) error {
	for some := range slices.Chunk(keys, pageSize) {
		var seqs []uint64
		for _, key := range some {
			record, ok, err := j.store.RecordOf(ctx, key)
			if err != nil {
				return err
			}
			if ok {
				seqs = append(seqs, record.Seq)
			}
		}
		if len(seqs) == 0 {
			continue
		}
		if err := j.store.DeleteAll(ctx, seqs); err != nil {
			return err
		}
	}
	return nil
}

// Record stores a deletion durably. Its number must follow the last one. Recording the same deletion again, or an
// expired one, has no effect.
func (j *DeletionJournal) Record(ctx context.Context, log geo.CommitLog, deletion geo.Deletion) error {
	known, err := j.All(ctx, log)
	switch {
	case err != nil:
		return err
	case deletion.Number > lastNumber(known)+1:
		return fmt.Errorf("record deletion %d of %s: %w: expected number %d", deletion.Number, log, geo.ErrDeletion, lastNumber(known)+1)
	case len(known) == 0:
		err = j.clearLeftovers(ctx, log)
	case deletion.Number < known[0].Number:
		return nil
	}
	if err == nil {
		_, err = j.store.Put(ctx, key(log, deletion.Number), encode(deletion))
	}
	if err != nil {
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
