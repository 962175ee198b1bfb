package broker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"geomq/broker/log/storage"
	"geomq/internal/sys"
)

// syncs counts a journal's fsyncs, by the last part of the path.
type syncs struct {
	mu    sync.Mutex
	count map[string]int
	fail  error
}

func countSyncs(j Journal) *syncs {
	s := &syncs{count: map[string]int{}}
	j.(*storage.Journal).Flush.Sync = func(path string) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.count[filepath.Base(path)]++
		return errors.Join(s.fail, sys.Fsync(path))
	}
	return s
}

func (s *syncs) of(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count[name]
}

// Each Put syncs the block that holds its record before it returns.
func TestPutSyncsBeforeReturning(t *testing.T) {
	skipOnEngine(t, "a sync policy for each stream")
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	j := openJournal(t, b, storage.JournalConfig{Flush: true})
	s := countSyncs(j)
	msgs := filepath.Join(cfg.Data, "jetstream", "APP", "streams", "GEOMQ-LEDGER", "msgs")
	for i := range 5 {
		data := fmt.Sprintf("record number %d", i)
		put(t, j, fmt.Sprint(i), data)
		if s.of("1.blk") != i+1 || s.of("msgs") != i+1 {
			t.Fatalf("after %d records: %v", i+1, s.count)
		}
		if block, err := os.ReadFile(filepath.Join(msgs, "1.blk")); err != nil || !strings.Contains(string(block), data) {
			t.Fatalf("the synced data is missing record %d: %v", i, err)
		}
	}
	if put(t, j, "0", "record number 0"); s.of("1.blk") != 5 {
		t.Errorf("a record that is on the disk was synced again: %v", s.count)
	}
}

// The first writer died between the ack and the sync.
func TestPutSyncsExistingRecord(t *testing.T) {
	skipOnEngine(t, "a sync policy for each stream")
	b := openBroker(t, testConfig(t, "us-east"))
	put(t, openJournal(t, b, storage.JournalConfig{}), "a", "1")
	j := openJournal(t, b, storage.JournalConfig{Flush: true})
	s := countSyncs(j)
	if put(t, j, "a", "1"); s.of("1.blk") == 0 {
		t.Error("a record that may not be on the disk was reported as flushed")
	}
}

func TestWithoutFlushNothingIsSynced(t *testing.T) {
	skipOnEngine(t, "a sync policy for each stream")
	j := openJournal(t, openBroker(t, testConfig(t, "us-east")), storage.JournalConfig{})
	put(t, j, "a", "1")
	if j.(*storage.Journal).Flush != nil {
		t.Error("there is a flusher")
	}
}

func TestPutAllSyncsOnce(t *testing.T) {
	skipOnEngine(t, "a sync policy for each stream")
	j := openJournal(t, openBroker(t, testConfig(t, "us-east")), storage.JournalConfig{Flush: true})
	s := countSyncs(j)
	err := j.PutAll(deadline(t), func(yield func(string, []byte) bool) {
		for i := 0; i < 1000 && yield(fmt.Sprint(i), nil); i++ {
		}
	}, nil)
	if err != nil || s.of("1.blk") != 1 {
		t.Errorf("%v, %v", s.count, err)
	}
}

// The caller must not act on a record that a power failure could lose, and may put it again.
func TestPutReportsSyncFailure(t *testing.T) {
	skipOnEngine(t, "a sync policy for each stream")
	j := openJournal(t, openBroker(t, testConfig(t, "us-east")), storage.JournalConfig{Flush: true})
	s := countSyncs(j)
	s.fail = errors.New("input/output error")
	if _, err := j.Put(deadline(t), "a", nil); !errors.Is(err, storage.ErrNotFlushed) {
		t.Fatalf("got %v", err)
	}
	s.fail = nil
	before := s.of("1.blk")
	if put(t, j, "a", ""); s.of("1.blk") != before+1 {
		t.Errorf("the record that failed was not synced again: %v", s.count)
	}
}

// A full block is synced one last time, and older blocks are not synced again.
func TestOnlyGrowingBlocksAreSynced(t *testing.T) {
	skipOnEngine(t, "a sync policy for each stream")
	j := openJournal(t, openBroker(t, testConfig(t, "us-east")), storage.JournalConfig{Flush: true})
	s := countSyncs(j)
	large := strings.Repeat("x", 900<<10)
	for i := 0; s.of("3.blk") == 0; i++ {
		if i == 60 {
			t.Fatalf("no third block: %v", s.count)
		}
		put(t, j, fmt.Sprint(i), large)
	}
	first := s.of("1.blk")
	if put(t, j, "more", large); s.of("1.blk") != first || s.of("2.blk") < 2 {
		t.Errorf("after one more: %v", s.count)
	}
	second := s.of("2.blk")
	if put(t, j, "and more", large); s.of("2.blk") != second {
		t.Errorf("after two more: %v", s.count)
	}
	if err := j.Delete(deadline(t), 1); err != nil || s.of("1.blk") != first+1 {
		t.Errorf("a deletion rewrites any block: %v, %v", s.count, err)
	}
}
