package node_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"geomq/broker"
	"geomq/geo"
	"geomq/internal/logs"
)

// memDeletionStore is an in-memory Store that simulates a crash after left deletions.
type memDeletionStore struct {
	seq     uint64
	records map[string]broker.Record
	left    int
}

var errCrash = errors.New("crash")

func newMemDeletionStore() *memDeletionStore {
	return &memDeletionStore{records: map[string]broker.Record{}, left: 1000}
}

func (m *memDeletionStore) RecordOf(_ context.Context, key string) (broker.Record, bool, error) {
	r, ok := m.records[key]
	return r, ok, nil
}

func (m *memDeletionStore) Put(_ context.Context, key string, data []byte) (uint64, error) {
	m.seq++
	m.records[key] = broker.Record{Seq: m.seq, Key: key, Data: data}
	return m.seq, nil
}

func (m *memDeletionStore) Delete(_ context.Context, seq uint64) error {
	if m.left == 0 {
		return errCrash
	}
	m.left--
	for key, r := range m.records {
		if r.Seq == seq {
			delete(m.records, key)
		}
	}
	return nil
}

func deletion(number uint64, offset geo.Offset) geo.Deletion {
	return geo.Deletion{Number: number, At: int64(offset), Block: geo.BlockOf(offset), Offsets: []geo.Offset{offset}, Digests: [][16]byte{{1}}}
}

func recordAll(t *testing.T, j *logs.DeletionJournal, numbers ...uint64) {
	t.Helper()
	for _, n := range numbers {
		if err := j.Record(t.Context(), orders, deletion(n, geo.Offset(n))); err != nil {
			t.Fatal(err)
		}
	}
}

func wantLast(t *testing.T, j *logs.DeletionJournal, want uint64) {
	t.Helper()
	if last, err := j.Last(t.Context(), orders); err != nil || last != want {
		t.Errorf("the last deletion is %d, want %d: %v", last, want, err)
	}
}

// Deletion numbers stay contiguous, also if a crash interrupts their removal.
func TestDeletionNumbersAreContiguous(t *testing.T) {
	m := newMemDeletionStore()
	j := logs.NewDeletionJournal(m, false)
	recordAll(t, j, 1, 2, 3, 3)
	if err := j.Record(t.Context(), orders, deletion(5, 5)); !errors.Is(err, geo.ErrDeletion) {
		t.Errorf("number 5 follows 3: %v", err)
	}
	if some, err := j.After(t.Context(), orders, 1); err != nil || len(some) != 2 || some[0].Number != 2 {
		t.Errorf("after number 1 there are %v: %v", some, err)
	}
	m.left = 1
	if err := j.Drop(t.Context(), orders); !errors.Is(err, errCrash) {
		t.Fatal(err)
	}
	wantLast(t, logs.NewDeletionJournal(m, false), 2)
	wantLast(t, j, 2)
}

// Cached deletions are discarded after another node has rebuilt the log.
func TestDeletionCacheAfterRebuildByOtherNode(t *testing.T) {
	m := newMemDeletionStore()
	one, other := logs.NewDeletionJournal(m, true), logs.NewDeletionJournal(m, true)
	recordAll(t, one, 1, 2)
	wantLast(t, one, 2)
	if err := other.Drop(t.Context(), orders); err != nil {
		t.Fatal(err)
	}
	wantLast(t, one, 0)
	if err := other.Record(t.Context(), orders, deletion(1, 9)); err != nil {
		t.Fatal(err)
	}
	if all, err := one.All(t.Context(), orders); err != nil || len(all) != 1 || all[0].Offsets[0] != 9 {
		t.Errorf("%v, %v", all, err)
	}
}

// The unconfirmed state survives a crash, but the replies do not: all regions are queried again.
func TestUnconfirmedDeletionsSurviveCrash(t *testing.T) {
	m, regions := newMemDeletionStore(), []geo.Region{"us-east", "eu-west", "ap-south"}
	j := logs.NewDeletionJournal(m, false)
	if err := j.MarkUnverified(t.Context(), orders); err != nil {
		t.Fatal(err)
	}
	j.MarkReported(orders, "eu-west")
	if silent := j.Unreported(orders, regions); !slices.Equal(silent, []geo.Region{"ap-south"}) {
		t.Errorf("%v have not replied", silent)
	}
	j = logs.NewDeletionJournal(m, false)
	if unverified, err := j.Unverified(t.Context(), orders); !unverified || err != nil || len(j.Unreported(orders, regions)) != 2 {
		t.Errorf("after a crash: %v, %v, %v", unverified, err, j.Unreported(orders, regions))
	}
	if err := j.MarkVerified(t.Context(), orders); err != nil {
		t.Fatal(err)
	}
	if unverified, err := j.Unverified(t.Context(), orders); unverified || err != nil {
		t.Errorf("after confirmation: %v, %v", unverified, err)
	}
	wantLast(t, j, 0)
}
