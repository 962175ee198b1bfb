package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"geomq/broker/log/logstore"
	"geomq/broker/log/snapshot"
	"geomq/geo"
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
	return ReadDeletions(Messages(ctx, from, s))
}

// Offsets returns the offsets of a log that a numbered or a provisional deletion names.
func (d *Deletions) Offsets(ctx context.Context, log geo.CommitLog) (geo.Ranges, error) {
	deletions, err := d.provisional.WithNumbered(ctx, log)
	return geo.Deleted(deletions), err
}

// journal is a read-only logs.DeletionStore.
type journal struct{ byKey map[string]logstore.Record }

func (j *journal) RecordOf(_ context.Context, key string) (logstore.Record, bool, error) {
	record, ok := j.byKey[key]
	return record, ok, nil
}

func (*journal) Put(context.Context, string, []byte) (uint64, error) { return 0, errors.ErrUnsupported }
func (*journal) DeleteAll(context.Context, []uint64) error           { return errors.ErrUnsupported }
