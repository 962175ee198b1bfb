package logstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	// bulkRecords and bulkBytes limit one write of PutAll.
	bulkRecords = 512
	bulkBytes   = 4 << 20
	// readBytes limits one read of a journal or of seals.
	readBytes = 1 << 20
)

// Journal has geomq's own records, at most one for each key. It is a compacted part on every broker, whose subjects are the keys.
// After an error, a record may or may not exist.
type Journal struct {
	store   *Store
	name    string
	id      geo.CommitLog
	maxData int
	writing sync.Mutex // avoids conflicts between the writers of one broker
}

// OpenJournal opens a journal whose records have at most maxData bytes, and creates it if necessary.
func (s *Store) OpenJournal(ctx context.Context, name string, maxData int) (*Journal, error) {
	if err := checkJournalName(name); err != nil {
		return nil, fmt.Errorf("open journal %q: %w", name, err)
	}
	if strings.HasPrefix(JournalStream(name), jsapi.SealsPrefix) {
		return nil, fmt.Errorf("open journal %s: %w: it is reserved for seals", name, ErrJournalName)
	}
	j := &Journal{store: s, name: name, id: JournalPart(name), maxData: maxData}
	if err := s.createPart(ctx, j.id, engine.Placement{Copies: engine.Everywhere}, shard.Config{History: 1}); err != nil {
		return nil, fmt.Errorf("open journal %s: %w", name, err)
	}
	return j, nil
}

// Name returns the journal's name.
func (j *Journal) Name() string { return j.name }

// MaxData returns the maximum size of a record in bytes.
func (j *Journal) MaxData() int { return j.maxData }

// Put writes a record, and returns its sequence. If the key exists, it returns the existing sequence for the same bytes, and
// ErrKeyExists for different ones.
func (j *Journal) Put(ctx context.Context, key string, data []byte) (uint64, error) {
	stored, err := j.putOne(ctx, key, data, anySequence)
	if err != nil {
		return 0, fmt.Errorf("write %.100q into journal %s: %w", key, j.name, err)
	}
	return stored.Seq, nil
}

// Append is like Put, but requires that Last is after. Otherwise it returns a *jsapi.FencedError, unless the same record is already
// at after + 1.
func (j *Journal) Append(ctx context.Context, after uint64, key string, data []byte) (uint64, error) {
	stored, err := j.putOne(ctx, key, data, after+1)
	if err != nil {
		return 0, fmt.Errorf("append %.100q to journal %s: %w", key, j.name, err)
	}
	return stored.Seq, nil
}

// anySequence is the wanted sequence of a record that has no condition.
const anySequence = 0

func (j *Journal) putOne(ctx context.Context, key string, data []byte, wanted uint64) (Record, error) {
	e, err := j.entryOf(key, data)
	if err != nil {
		return Record{}, err
	}
	stored, last, err := j.put(ctx, []entry.Entry{e}, wanted)
	if err != nil {
		return Record{}, err
	}
	r := stored[0]
	isSame := r.Seq > 0 && bytes.Equal(r.Data, data)
	switch {
	case isSame && (wanted == anySequence || r.Seq == wanted):
		return r, nil
	case wanted != anySequence && last+1 != wanted:
		return r, &jsapi.FencedError{Stream: JournalStream(j.name), Offset: geo.Offset(wanted), Last: geo.Offset(last)}
	}
	return r, fmt.Errorf("%w, number %d", ErrKeyExists, r.Seq)
}

// PutAll writes many records, in order. It stops at the first error, and can then be repeated. If a key has a different record, it
// calls taken with that record and the new bytes, and stops if that returns an error. taken may use the journal. If it is nil, the
// error is ErrKeyExists. The bytes that records yields must not change until PutAll returns.
func (j *Journal) PutAll(ctx context.Context, records iter.Seq2[string, []byte], taken func(existing Record, data []byte) error) error {
	if taken == nil {
		taken = func(Record, []byte) error { return ErrKeyExists }
	}
	if err := j.putAll(ctx, records, taken); err != nil {
		return fmt.Errorf("write into journal %s: %w", j.name, err)
	}
	return nil
}

func (j *Journal) putAll(ctx context.Context, records iter.Seq2[string, []byte], taken func(Record, []byte) error) error {
	var batch []entry.Entry
	size := 0
	for key, data := range records {
		e, err := j.entryOf(key, data)
		if err != nil {
			return fmt.Errorf("%.100q: %w", key, err)
		}
		batch = append(batch, e)
		size += e.Size()
		if len(batch) < bulkRecords && size < bulkBytes {
			continue
		}
		if err := j.putBatch(ctx, batch, taken); err != nil {
			return err
		}
		batch = batch[:0]
		size = 0
	}
	if len(batch) == 0 {
		return nil
	}
	return j.putBatch(ctx, batch, taken)
}

func (j *Journal) putBatch(ctx context.Context, batch []entry.Entry, taken func(Record, []byte) error) error {
	stored, _, err := j.put(ctx, batch, anySequence)
	if err != nil {
		return err
	}
	for i, r := range stored {
		if bytes.Equal(r.Data, batch[i].Body) {
			continue
		}
		if err := taken(r, batch[i].Body); err != nil {
			return fmt.Errorf("%.100q: %w", r.Key, err)
		}
	}
	return nil
}

func (j *Journal) entryOf(key string, data []byte) (entry.Entry, error) {
	subject, err := RecordSubject(key)
	if err == nil && len(data) > j.maxData {
		err = fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrTooLarge, len(data), j.maxData)
	}
	return entry.Entry{Subject: []byte(subject), Body: data}, err
}

// put appends the entries whose keys have no record, provided that the first would get the wanted sequence. It returns the record
// of each key afterwards, which is zero if there is none, and the journal's last sequence before.
func (j *Journal) put(ctx context.Context, entries []entry.Entry, wanted uint64) (stored []Record, last uint64, err error) {
	j.writing.Lock()
	defer j.writing.Unlock()
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	err = jsapi.Retry(ctx, func() (err error) {
		stored, last, err = j.tryPut(ctx, entries, wanted)
		if isConflict(err) {
			return classified{err, jsapi.ErrNotYet}
		}
		return err
	})
	return stored, last, err
}

func (j *Journal) tryPut(ctx context.Context, entries []entry.Entry, wanted uint64) (stored []Record, last uint64, _ error) {
	subjects := make([]string, len(entries))
	for i := range entries {
		subjects[i] = string(entries[i].Subject)
	}
	have, err := j.read(ctx, engine.Query{Subjects: subjects})
	if err != nil {
		return nil, 0, err
	}
	bySubject := map[string]entry.Entry{}
	for _, e := range have.Entries {
		bySubject[string(e.Subject)] = e
	}
	r := engine.Request{Part: j.id, IfNext: have.Extent.Last + 1}
	mayAppend := wanted == anySequence || wanted == uint64(r.IfNext)
	now := time.Now().UnixNano()
	stored = make([]Record, len(entries))
	for i, subject := range subjects {
		e, exists := bySubject[subject]
		if !exists && !mayAppend {
			continue
		}
		if !exists {
			e = entry.Entry{Offset: r.IfNext + geo.Offset(len(r.Append)), Time: now, Kept: now, Subject: entries[i].Subject, Body: entries[i].Body}
			r.Append = append(r.Append, e)
			bySubject[subject] = e
		}
		if stored[i], err = recordOf(&e); err != nil {
			return nil, 0, err
		}
	}
	if len(r.Append) > 0 {
		err = j.store.do(ctx, r)
	}
	return stored, uint64(have.Extent.Last), err
}

func recordOf(e *entry.Entry) (Record, error) {
	return RecordFrom(uint64(e.Offset), string(e.Subject), bytes.Clone(e.Body), e.When().UTC())
}

func (j *Journal) read(ctx context.Context, q engine.Query) (engine.Result, error) {
	q.Part = j.id
	result, err := j.store.read(ctx, q)
	if errors.Is(err, engine.ErrDamaged) && j.awaitRepair(ctx) {
		result, err = j.store.read(ctx, q)
	}
	if errors.Is(err, engine.ErrDamaged) {
		err = classified{err, ErrJournal}
	}
	return result, err
}

// awaitRepair waits briefly for the other brokers to repair the leader's copy, and reports whether they have.
func (j *Journal) awaitRepair(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, peerRepairTime)
	defer cancel()
	return j.store.Replicated(j.id) && sys.Poll(ctx, peerRepairTime/30, func() bool {
		damaged, err := j.store.Damaged(ctx, j.id)
		return err == nil && len(damaged) == 0
	})
}

// Last returns the sequence of the last record that was written, even if it has been deleted, or 0.
func (j *Journal) Last(ctx context.Context) (uint64, error) {
	result, err := j.read(ctx, engine.Query{})
	return uint64(result.Extent.Last), err
}

// RecordOf returns a key's record, and whether it exists.
func (j *Journal) RecordOf(ctx context.Context, key string) (r Record, exists bool, _ error) {
	subject, err := RecordSubject(key)
	if err != nil {
		return r, false, fmt.Errorf("read %.100q in journal %s: %w", key, j.name, err)
	}
	result, err := j.read(ctx, engine.Query{Subjects: []string{subject}})
	if err != nil || len(result.Entries) == 0 {
		return r, false, err
	}
	r, err = recordOf(&result.Entries[0])
	return r, err == nil, err
}

// Each calls each for the records from a sequence on, in order. It covers at least those that were written before the call. An error
// of each is returned unchanged. During an election it waits for up to a minute.
func (j *Journal) Each(ctx context.Context, from uint64, each func(Record) error) error {
	var end geo.Offset
	for next := geo.Offset(max(from, 1)); end == 0 || next <= end; {
		page, err := j.readPage(ctx, next)
		if err != nil || len(page.Entries) == 0 {
			return err
		}
		if end == 0 {
			end = max(page.Extent.Last, next)
		}
		for i := range page.Entries {
			r, err := recordOf(&page.Entries[i])
			if err != nil {
				return fmt.Errorf("read journal %s: %w", j.name, err)
			}
			if err := each(r); err != nil {
				return err
			}
			next = page.Entries[i].Offset + 1
		}
	}
	return nil
}

func (j *Journal) readPage(ctx context.Context, from geo.Offset) (page engine.Result, err error) {
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	err = jsapi.Retry(ctx, func() (err error) {
		page, err = j.read(ctx, engine.Query{From: from, MaxBytes: readBytes})
		return err
	})
	for _, hole := range page.Passed {
		if hole.Corrupt && j.awaitRepair(ctx) {
			return j.readPage(ctx, from)
		}
		if hole.Corrupt {
			return page, fmt.Errorf("%w: the records %s of %s are damaged", ErrJournal, hole.Offsets, j.name)
		}
	}
	return page, err
}

// Delete removes a record, if it exists, and frees its key.
func (j *Journal) Delete(ctx context.Context, seq uint64) error {
	return j.DeleteAll(ctx, []uint64{seq})
}

// DeleteAll is like Delete for many records.
func (j *Journal) DeleteAll(ctx context.Context, seqs []uint64) error {
	var offsets []geo.Offset
	for _, seq := range seqs {
		if seq > 0 {
			offsets = append(offsets, geo.Offset(seq))
		}
	}
	if len(offsets) == 0 {
		return nil
	}
	slices.Sort(offsets)
	return j.store.do(ctx, engine.Request{Part: j.id, Delete: geo.RangesOf(slices.Compact(offsets))})
}
