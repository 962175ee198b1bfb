package logs_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/internal/node/service/logs"
)

// memDeletionStore is an in-memory Store that simulates a crash after left writes.
type memDeletionStore struct {
	seq     uint64
	records map[string]logstore.Record
	left    int
}

var errCrash = errors.New("crash")

func newMemDeletionStore() *memDeletionStore {
	return &memDeletionStore{records: map[string]logstore.Record{}, left: 1 << 30}
}

func (m *memDeletionStore) RecordOf(_ context.Context, key string) (logstore.Record, bool, error) {
	r, ok := m.records[key]
	return r, ok, nil
}

func (m *memDeletionStore) Put(_ context.Context, key string, data []byte) (uint64, error) {
	if existing, ok := m.records[key]; ok {
		if !slices.Equal(existing.Data, data) {
			return 0, errors.New("the key has a different record")
		}
		return existing.Seq, nil
	}
	if m.left == 0 {
		return 0, errCrash
	}
	m.left--
	m.seq++
	m.records[key] = logstore.Record{Seq: m.seq, Key: key, Data: data}
	return m.seq, nil
}

func (m *memDeletionStore) DeleteAll(_ context.Context, seqs []uint64) error {
	for _, seq := range seqs {
		if m.left == 0 {
			return errCrash
		}
		m.left--
		maps.DeleteFunc(m.records, func(_ string, r logstore.Record) bool { return r.Seq == seq })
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

// scattered returns a journal with n deletions, of which number i names the first offset of block i.
func scattered(t *testing.T, n uint64) (*memDeletionStore, *logs.DeletionJournal) {
	t.Helper()
	m := newMemDeletionStore()
	j := logs.NewDeletionJournal(m, false)
	for number := uint64(1); number <= n; number++ {
		if err := j.Record(t.Context(), orders, deletion(number, geo.Block(number).Range().First)); err != nil {
			t.Fatal(err)
		}
	}
	return m, j
}

func wantNumbers(t *testing.T, j *logs.DeletionJournal, first, last uint64) {
	t.Helper()
	all, err := j.All(t.Context(), orders)
	if err != nil || uint64(len(all)) != last+1-first || all[0].Number != first {
		t.Fatalf("%d deletions, want numbers %d to %d: %v", len(all), first, last, err)
	}
}

// Whichever write a crash interrupts, the last number survives, and repeating the expiry removes every stale record.
func TestDeletionExpirySurvivesCrash(t *testing.T) {
	for _, writes := range []int{0, 1, 2, 150, 1000} {
		m, j := scattered(t, 600)
		for _, block := range []geo.Block{301, 601} {
			first := block.Range().First + 2
			m.left = writes
			if err := j.Expire(t.Context(), orders, first, nil); (err == nil) != (writes == 1000) {
				t.Fatalf("with %d writes left: %v", writes, err)
			}
			m.left, j = 1000, logs.NewDeletionJournal(m, false)
			wantLast(t, j, 600)
			if err := j.Expire(t.Context(), orders, first, nil); err != nil {
				t.Fatal(err)
			}
			wantNumbers(t, j, uint64(block)-1, 600)
		}
		if len(m.records) != 4 { // numbers 1 and 600, and two bases
			t.Errorf("%d records are left after a crash at write %d", len(m.records), writes)
		}
		recordAll(t, j, 5, 601)
		wantNumbers(t, logs.NewDeletionJournal(m, false), 600, 601)
		if err := j.Drop(t.Context(), orders); err != nil || len(m.records) != 0 {
			t.Errorf("Drop left %d records: %v", len(m.records), err)
		}
	}
}

// A log's first offset also advances when its oldest entries are deleted. A lagging replica needs those records.
func TestDeletionsExpireOnlyByRetention(t *testing.T) {
	j := logs.NewDeletionJournal(newMemDeletionStore(), false)
	for block := range geo.Block(300) {
		d := logs.EmptyDeletions(geo.Ranges{block.Range()})[0]
		d.Number = uint64(block) + 1
		if err := j.Record(t.Context(), orders, d); err != nil {
			t.Fatal(err)
		}
	}
	for i, want := range []uint64{1, 300} {
		if err := j.Expire(t.Context(), orders, geo.Block(300).Range().First+geo.Offset(i), nil); err != nil {
			t.Fatal(err)
		}
		wantNumbers(t, j, want, 300)
	}
}

func TestDeletionRebaseSurvivesCrash(t *testing.T) {
	for _, had := range []uint64{0, 3} {
		for writes := range 6 {
			m, j := scattered(t, had)
			m.left = writes
			if err := j.Rebase(t.Context(), orders, deletion(900, 7)); err != nil && !errors.Is(err, errCrash) {
				t.Fatal(err)
			}
			m.left, j = 1000, logs.NewDeletionJournal(m, false)
			if last, err := j.Last(t.Context(), orders); err != nil || last != had && last != 900 {
				t.Fatalf("the last number is %d after a crash at write %d: %v", last, writes, err)
			}
			if err := j.Rebase(t.Context(), orders, deletion(900, 7)); err != nil {
				t.Fatal(err)
			}
			wantNumbers(t, logs.NewDeletionJournal(m, false), 900, 900)
		}
	}
}
