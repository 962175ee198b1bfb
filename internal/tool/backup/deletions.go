package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"geomq/broker/log/logstore"
	"geomq/broker/log/snapshot"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
	"geomq/internal/node/service/logs"
	"geomq/internal/tool/backup/store"
)

// DeletionsStream is the name of the journal of deletions.
const DeletionsStream = "GEOMQ-DELETIONS"

// Deletions is a journal of deletions in memory.
type Deletions struct {
	records     *journal
	numbered    *logs.DeletionJournal
	provisional *logs.ProvisionalDeletions
}

// ReadDeletions loads the messages of DeletionsStream. If they are nil, the journal is empty.
func ReadDeletions(messages logstore.Messages) (*Deletions, error) {
	d := &Deletions{records: &journal{byKey: map[string]logstore.Record{}}}
	d.numbered = logs.NewDeletionJournal(d.records, false)
	d.provisional = logs.NewProvisionalDeletions(d.numbered)
	if messages == nil {
		return d, nil
	}
	for m, err := range messages {
		if err != nil {
			return nil, err
		}
		record, err := snapshot.Record(m)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		record.Data = slices.Clone(record.Data)
		record.Key = strings.Clone(record.Key)
		d.records.byKey[record.Key] = record
	}
	return d, nil
}

// deletionsOf loads the deletions of a backup.
func deletionsOf(ctx context.Context, from store.Store, x *Index) (*Deletions, error) {
	s := x.find(saved.Journal, DeletionsStream)
	if s == nil {
		return ReadDeletions(nil)
	}
	d, err := ReadDeletions(Messages(ctx, from, s))
	if err != nil {
		return nil, err
	}
	d.records.last = s.Last
	return d, nil
}

// Offsets returns the offsets of a log that a numbered or a provisional deletion names.
func (d *Deletions) Offsets(ctx context.Context, log geo.CommitLog) (geo.Ranges, error) {
	deletions, err := d.provisional.WithNumbered(ctx, log)
	return geo.Deleted(deletions), err
}

// journal is a logs.DeletionStore. It keeps its changes as those of the journal's stream.
type journal struct {
	byKey map[string]logstore.Record
	// last is the stream's last offset. added has the new messages, and removed the offsets of deleted ones.
	last    geo.Offset
	added   []entry.Entry
	removed geo.Ranges
}

func (j *journal) RecordOf(_ context.Context, key string) (logstore.Record, bool, error) {
	record, ok := j.byKey[key]
	return record, ok, nil
}

func (j *journal) Put(_ context.Context, key string, data []byte) (uint64, error) {
	if _, exists := j.byKey[key]; exists {
		return 0, fmt.Errorf("%w: %s", logstore.ErrKeyExists, key)
	}
	subject, err := logstore.RecordSubject(key)
	if err != nil {
		return 0, err
	}
	now := time.Now()
	j.last++
	j.added = append(j.added, entry.Entry{Offset: j.last, Time: now.UnixNano(), Subject: []byte(subject), Body: data})
	j.byKey[key] = logstore.Record{Seq: uint64(j.last), Key: key, Data: data, At: now}
	return uint64(j.last), nil
}

func (j *journal) DeleteAll(_ context.Context, seqs []uint64) error {
	maps.DeleteFunc(j.byKey, func(_ string, r logstore.Record) bool { return slices.Contains(seqs, r.Seq) })
	for _, seq := range seqs {
		j.removed = j.removed.Add(geo.Range{First: geo.Offset(seq), Last: geo.Offset(seq)})
	}
	return nil
}
