package ledger

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"
)

// Stored is a value in a Store. Seq is its 1-based position in write order.
type Stored struct {
	Seq  uint64
	Key  string
	Data []byte
}

// Store is a journal in which the first write to a key wins.
type Store interface {
	// PutAll writes records with keys of at most 256 bytes. If a key already has different data, PutAll keeps that and
	// calls taken with both; an error from taken ends PutAll. taken may use the Store. On success all records are
	// durable.
	PutAll(ctx context.Context, records iter.Seq2[string, []byte], taken func(there Stored, data []byte) error) error
	// RecordOf returns the value of a key, and whether it exists.
	RecordOf(ctx context.Context, key string) (Stored, bool, error)
	// Each calls each for every value from sequence from, in order. It returns an error from each unchanged.
	Each(ctx context.Context, from uint64, each func(Stored) error) error
	// Delete removes the value with that sequence, if it exists.
	Delete(ctx context.Context, seq uint64) error
}

// Ledger keeps records in a Store.
type Ledger struct{ store Store }

// New returns a Ledger backed by store. It does not need to be closed.
func New(store Store) *Ledger { return &Ledger{store: store} }

// Put stores one record. See PutAll.
func (l *Ledger) Put(ctx context.Context, r Record) error {
	return l.PutAll(ctx, func(yield func(Record) bool) { yield(r) })
}

// PutAll stores any number of records without holding them all in memory. A record's bytes may be reused once the
// sequence advances. Existing entries are unchanged. After an error, some records may be stored, and it is safe to
// retry.
func (l *Ledger) PutAll(ctx context.Context, records iter.Seq[Record]) error {
	encoded := func(yield func(string, []byte) bool) {
		for r := range records {
			r = r.normalized()
			if !yield(r.ID, encode(&r)) {
				return
			}
		}
	}
	err := l.store.PutAll(ctx, encoded, func(there Stored, data []byte) error { return l.taken(ctx, there, data) })
	if err != nil {
		return fmt.Errorf("store entries in the ledger: %w", err)
	}
	return nil
}

// taken handles a record whose position is occupied. The same entry is ignored. A different entry, or one that collides
// with a corrupt record, is stored under a second ID.
func (l *Ledger) taken(ctx context.Context, there Stored, data []byte) error {
	first, damaged := decode(there.Data)
	r, err := decode(data)
	if err != nil {
		return err
	}
	if damaged == nil && first.Digest == r.Digest {
		return l.reopen(ctx, there, data)
	}
	second := func(yield func(string, []byte) bool) { yield(secondID(there.Key, r.Digest), data) }
	return l.store.PutAll(ctx, second, keepFirst)
}

// reopen stores a record again if its entry had been put back at its own position, which it now leaves a second time. The
// entry is still in its log, so the caller can repeat this after a crash.
func (l *Ledger) reopen(ctx context.Context, there Stored, data []byte) error {
	marked, found, err := l.store.RecordOf(ctx, markKey(there.Key))
	if err != nil || !found {
		return err
	}
	if m, err := decodeMark(marked.Data); err != nil || m.as != there.Key {
		return nil
	}
	for _, seq := range []uint64{marked.Seq, there.Seq} {
		if err := l.store.Delete(ctx, seq); err != nil {
			return err
		}
	}
	again := func(yield func(string, []byte) bool) { yield(there.Key, data) }
	return l.store.PutAll(ctx, again, keepFirst)
}

func keepFirst(Stored, []byte) error { return nil }

// Show returns the record with that ID. The error wraps ErrUnknown if there is none, or ErrRecord if it is corrupt.
func (l *Ledger) Show(ctx context.Context, id string) (Record, error) {
	r, err := l.show(ctx, id)
	if err != nil {
		return Record{}, fmt.Errorf("look up %.100q in the ledger: %w", id, err)
	}
	return r, nil
}

func (l *Ledger) show(ctx context.Context, id string) (Record, error) {
	stored, found, err := l.store.RecordOf(ctx, id)
	if err != nil {
		return Record{}, err
	}
	if !found || isMark(id) {
		return Record{}, ErrUnknown
	}
	r, err := record(stored)
	if err != nil {
		return Record{}, err
	}
	published, found, err := l.store.RecordOf(ctx, markKey(id))
	if err != nil || !found {
		return r, err
	}
	m, err := decodeMark(published.Data)
	r.RepublishedAt, r.RepublishedAs = m.at, m.as
	return r, err
}

func record(stored Stored) (Record, error) {
	r, err := decode(stored.Data)
	if err != nil {
		return Record{}, fmt.Errorf("record %d: %w", stored.Seq, err)
	}
	return r.named(stored.Key)
}

// A Mark closes the record with an ID. As and At become its RepublishedAs and RepublishedAt.
type Mark struct {
	ID string
	As string
	At time.Time
}

// MarkRepublished closes one record. See MarkAll.
func (l *Ledger) MarkRepublished(ctx context.Context, id, as string, at time.Time) error {
	return l.MarkAll(ctx, []Mark{{ID: id, As: as, At: at}})
}

// MarkAll closes records. The first mark of a record wins. The error wraps ErrUnknown if one does not exist.
func (l *Ledger) MarkAll(ctx context.Context, marks []Mark) error {
	for _, m := range marks {
		if _, err := l.show(ctx, m.ID); err != nil {
			return fmt.Errorf("mark %.100q in the ledger: %w", m.ID, err)
		}
	}
	encoded := func(yield func(string, []byte) bool) {
		for _, m := range marks {
			if !yield(markKey(m.ID), mark{at: m.At, as: m.As}.encode()) {
				return
			}
		}
	}
	if err := l.store.PutAll(ctx, encoded, keepFirst); err != nil {
		return fmt.Errorf("mark entries in the ledger: %w", err)
	}
	return nil
}

// Forget removes the records for which old returns true, and returns their number.
func (l *Ledger) Forget(ctx context.Context, old func(*Record) bool) (forgotten int, err error) {
	var expired []string
	if err := l.Each(ctx, Filter{}, func(r Record) error {
		if old(&r) {
			expired = append(expired, r.ID)
		}
		return nil
	}); err != nil && !errors.Is(err, ErrRecord) {
		return 0, err
	}
	for _, id := range expired {
		// A record without its mark would be open again, and a discarded entry would then be republished.
		if err := l.remove(ctx, id); err != nil {
			return forgotten, err
		}
		forgotten++
		if err := l.remove(ctx, markKey(id)); err != nil {
			return forgotten, err
		}
	}
	return forgotten, l.removeStrayMarks(ctx)
}

// removeStrayMarks removes the marks that an interrupted Forget has left. They would close the next record with that ID.
func (l *Ledger) removeStrayMarks(ctx context.Context) error {
	records := map[string]bool{}
	var stray []string
	err := l.store.Each(ctx, 1, func(stored Stored) error {
		id, marks := strings.CutSuffix(stored.Key, markSuffix)
		switch {
		case !marks:
			records[id] = true
		case !records[id]: // a mark follows its record
			stray = append(stray, stored.Key)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read the ledger: %w", err)
	}
	for _, key := range stray {
		if err := l.remove(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

func (l *Ledger) remove(ctx context.Context, key string) error {
	stored, found, err := l.store.RecordOf(ctx, key)
	if err == nil && found {
		err = l.store.Delete(ctx, stored.Seq)
	}
	if err != nil {
		return fmt.Errorf("remove %.100q from the ledger: %w", key, err)
	}
	return nil
}

// markSuffix forms the key of a record's mark. No ID has this suffix.
const markSuffix = "/republished"

func markKey(id string) string { return id + markSuffix }

func isMark(key string) bool { return strings.HasSuffix(key, markSuffix) }
