package broker

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"testing"
	"time"

	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
)

func openJournal(t testing.TB, b *Broker) *logstore.Journal {
	t.Helper()
	j, err := b.OpenJournal(deadline(t), "LEDGER")
	if err != nil {
		t.Fatal(err)
	}
	return j
}

func put(t testing.TB, j *logstore.Journal, key, data string) uint64 {
	t.Helper()
	seq, err := j.Put(deadline(t), key, []byte(data))
	if err != nil {
		t.Fatal(err)
	}
	return seq
}

// contents returns a journal's records as "seq key=data".
func contents(t testing.TB, j *logstore.Journal, from uint64) (all []string) {
	t.Helper()
	err := j.Each(deadline(t), from, func(r logstore.Record) error {
		if r.At.IsZero() || time.Since(r.At) > time.Minute {
			t.Errorf("record %d was stored at %v", r.Seq, r.At)
		}
		all = append(all, fmt.Sprintf("%d %s=%s", r.Seq, r.Key, r.Data))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func sameContents(t testing.TB, j *logstore.Journal, want ...string) {
	t.Helper()
	if got := contents(t, j, 0); strings.Join(got, "; ") != strings.Join(want, "; ") {
		t.Errorf("the journal holds %q, want %q", got, want)
	}
}

// Two writers compete, and one retries after a lost response.
func TestJournalFirstWriteWins(t *testing.T) {
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	j := openJournal(t, b)
	sameContents(t, j)
	put(t, j, "a", "1")
	if seq := put(t, j, "b", "2"); seq != 2 {
		t.Errorf("record %d", seq)
	}
	if seq := put(t, j, "a", "1"); seq != 1 {
		t.Errorf("a retry returned record %d", seq)
	}
	other := openJournal(t, b)
	if _, err := other.Put(deadline(t), "a", []byte("3")); !errors.Is(err, logstore.ErrKeyExists) {
		t.Errorf("got %v", err)
	}
	b.Close()
	j = openJournal(t, openBroker(t, cfg))
	if _, err := j.Put(deadline(t), "a", nil); !errors.Is(err, logstore.ErrKeyExists) {
		t.Errorf("after a restart: %v", err)
	}
	if r, ok, err := j.RecordOf(deadline(t), "b"); err != nil || !ok || string(r.Data) != "2" || r.Seq != 2 || r.Key != "b" {
		t.Errorf("got %+v, %t, %v", r, ok, err)
	}
	if _, ok, err := j.RecordOf(deadline(t), "c"); err != nil || ok {
		t.Errorf("a missing key: %t, %v", ok, err)
	}
	sameContents(t, j, "1 a=1", "2 b=2")
}

func TestJournalConcurrentPutsHaveOneWinner(t *testing.T) {
	j := openJournal(t, openBroker(t, testConfig(t, "us-east")))
	var all sync.WaitGroup
	var mu sync.Mutex
	winners := 0
	for i := range 16 {
		all.Go(func() {
			_, err := j.Put(deadline(t), "claim", fmt.Append(nil, i))
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				winners++
			} else if !errors.Is(err, logstore.ErrKeyExists) {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if winners != 1 {
		t.Errorf("%d writers were first", winners)
	}
}

// A writer with a stale view must fail.
func TestJournalAppendIsConditional(t *testing.T) {
	j := openJournal(t, openBroker(t, testConfig(t, "us-east")))
	for i, data := range []string{"one", "two"} {
		for range 2 { // the second simulates a retry after a lost response
			if seq, err := j.Append(deadline(t), uint64(i), data, []byte(data)); err != nil || seq != uint64(i)+1 {
				t.Fatalf("%s: %d, %v", data, seq, err)
			}
		}
	}
	for what, after := range map[string]uint64{"behind": 0, "ahead": 9} {
		var fenced *jsapi.FencedError
		if _, err := j.Append(deadline(t), after, "three", nil); !errors.Is(err, jsapi.ErrFenced) || !errors.As(err, &fenced) || fenced.Last != 2 {
			t.Errorf("%s: %v", what, err)
		}
	}
	if _, err := j.Append(deadline(t), 0, "one", []byte("other")); !errors.Is(err, jsapi.ErrFenced) {
		t.Errorf("a retry with different bytes: %v", err)
	}
	if _, err := j.Append(deadline(t), 2, "one", []byte("again")); !errors.Is(err, logstore.ErrKeyExists) {
		t.Errorf("a taken key: %v", err)
	}
	if last, err := j.Last(deadline(t)); err != nil || last != 2 {
		t.Errorf("the last record is %d, %v", last, err)
	}
	sameContents(t, j, "1 one=one", "2 two=two")
}

func TestDeletedRecordsAreGone(t *testing.T) {
	j := openJournal(t, openBroker(t, testConfig(t, "us-east")))
	for i := range 6 {
		put(t, j, fmt.Sprint("k", i), "x")
	}
	for _, seq := range []uint64{1, 3, 6, 6, 99} { // includes a repeat and a nonexistent record
		if err := j.Delete(deadline(t), seq); err != nil {
			t.Errorf("delete %d: %v", seq, err)
		}
	}
	sameContents(t, j, "2 k1=x", "4 k3=x", "5 k4=x")
	if last, err := j.Last(deadline(t)); err != nil || last != 6 {
		t.Errorf("the last sequence is %d, %v", last, err)
	}
	if seq := put(t, j, "k2", "new"); seq != 7 {
		t.Errorf("the freed key is at %d", seq)
	}
	if got := contents(t, j, 5); strings.Join(got, " ") != "5 k4=x 7 k2=new" {
		t.Errorf("from 5 on: %q", got)
	}
}

func TestEachReturnsCallbackError(t *testing.T) {
	j := openJournal(t, openBroker(t, testConfig(t, "us-east")))
	for i := range 10 {
		put(t, j, fmt.Sprint(i), "")
	}
	stop, seen := errors.New("enough"), 0
	err := j.Each(deadline(t), 3, func(r logstore.Record) error {
		if seen++; r.Seq == 5 {
			return stop
		}
		return nil
	})
	if err != stop || seen != 3 {
		t.Errorf("%d records, %v", seen, err)
	}
}

// A replica records a long orphaned tail, is killed partway, and repeats it.
func TestJournalPutAll(t *testing.T) {
	t.Parallel()
	j := openJournal(t, openBroker(t, testConfig(t, "us-east")))
	const many = 20_000
	records := func(n int) iter.Seq2[string, []byte] {
		return func(yield func(string, []byte) bool) {
			for i := 0; i < n && yield(fmt.Sprintf("ORDERS@us-east/1/%d", i), fmt.Appendf(nil, "entry %d", i)); i++ {
			}
		}
	}
	for _, n := range []int{0, 700, many} {
		if err := j.PutAll(deadline(t), records(n), nil); err != nil {
			t.Fatal(err)
		}
	}
	next := uint64(1)
	err := j.Each(deadline(t), 0, func(r logstore.Record) error {
		if want := fmt.Sprintf("ORDERS@us-east/1/%d", next-1); r.Seq != next || r.Key != want || string(r.Data) != fmt.Sprintf("entry %d", next-1) {
			return fmt.Errorf("record %d is %s: %s", r.Seq, r.Key, r.Data)
		}
		next++
		return nil
	})
	if err != nil || next != many+1 {
		t.Fatalf("%d records, %v", next-1, err)
	}
	for what, bad := range map[string]struct {
		key, data string
		want      error
	}{
		"another tail":  {"ORDERS@us-east/1/5", "other", logstore.ErrKeyExists},
		"a long key":    {strings.Repeat("k", 257), "", logstore.ErrKey},
		"a large entry": {"large", strings.Repeat("x", DefaultMaxPayload), logstore.ErrTooLarge},
	} {
		err := j.PutAll(deadline(t), func(yield func(string, []byte) bool) { yield(bad.key, []byte(bad.data)) }, nil)
		if !errors.Is(err, bad.want) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// PutAll reports the keys that have different records, and stores the others.
func TestJournalPutAllReportsConflicts(t *testing.T) {
	j := openJournal(t, openBroker(t, testConfig(t, "us-east")))
	put(t, j, "b", "first")
	put(t, j, "d", "same")
	all := func(yield func(string, []byte) bool) {
		_ = yield("a", []byte("1")) && yield("b", []byte("2")) && yield("c", []byte("3")) && yield("d", []byte("same"))
	}
	var there []string
	err := j.PutAll(deadline(t), all, func(r logstore.Record, data []byte) error {
		there = append(there, fmt.Sprintf("%d %s=%s, not %s", r.Seq, r.Key, r.Data, data))
		return nil
	})
	if err != nil || len(there) != 1 || there[0] != "1 b=first, not 2" {
		t.Errorf("taken: %q, %v", there, err)
	}
	sameContents(t, j, "1 b=first", "2 d=same", "3 a=1", "4 c=3")
	stop := errors.New("enough")
	if err := j.PutAll(deadline(t), all, func(logstore.Record, []byte) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("got %v", err)
	}
}

func TestJournalMaxRecordSize(t *testing.T) {
	j := openJournal(t, openBroker(t, testConfig(t, "us-east")))
	data := bytes.Repeat([]byte("x"), j.MaxData())
	key := strings.Repeat("\xff", logstore.MaxKey)
	if _, err := j.Append(deadline(t), 0, key, data); err != nil {
		t.Fatal(err)
	}
	if r, ok, err := j.RecordOf(deadline(t), key); err != nil || !ok || !bytes.Equal(r.Data, data) || r.Key != key {
		t.Fatalf("%d bytes, %t, %v", len(r.Data), ok, err)
	}
	if _, err := j.Put(deadline(t), "larger", append(data, 'x')); !errors.Is(err, logstore.ErrTooLarge) {
		t.Fatalf("got %v", err)
	}
}

func TestOpenJournalRejectsInvalidNames(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	if err := openOrigin(t, b).PutSeal(deadline(t), sealOf(0)); err != nil {
		t.Fatal(err)
	}
	if _, err := b.OpenJournal(deadline(t), "SEALS-"+orders.Stream()); !errors.Is(err, logstore.ErrJournalName) {
		t.Errorf("got %v", err)
	}
	for _, name := range []string{"", "a.b", "a b", "a*", strings.Repeat("x", 201)} {
		if _, err := b.OpenJournal(deadline(t), name); !errors.Is(err, logstore.ErrJournalName) {
			t.Errorf("%q: %v", name, err)
		}
	}
	held, err := b.CommitLogs(deadline(t))
	if err != nil || len(held) != 1 {
		t.Errorf("a journal is listed as a log: %+v, %v", held, err)
	}
}
