package broker

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logreader"
	"geomq/broker/log/logstore"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// fullDisk simulates a full disk by limiting this process's file size, so that a write stores a part and fails. The
// returned function lifts the limit.
func fullDisk(t *testing.T, size uint64) (free func()) {
	t.Helper()
	signal.Ignore(syscall.SIGXFSZ)
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
		t.Fatal(err)
	}
	free = func() {
		if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
			t.Error(err)
		}
		signal.Reset(syscall.SIGXFSZ)
	}
	t.Cleanup(free)
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: size, Max: before.Max}); err != nil {
		t.Fatal(err)
	}
	return free
}

// A restart during replication leaves no gaps or duplicates.
func TestReadersAndAppendersResumeAfterRestart(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "eu-west"))
	l := openReplica(t, b, 1)
	a, err := l.Appender(deadline(t), logstore.AppenderConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if err := errors.Join(a.Append(deadline(t), makeEntries(1, 1000)), a.Settle(deadline(t))); err != nil {
		t.Fatal(err)
	}
	r, err := l.Read(deadline(t), 1001, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := b.Restart(deadline(t)); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Next(deadline(t)); !errors.Is(err, logreader.ErrReader) {
		t.Errorf("the reader ends with %v", err)
	}
	<-a.Done()
	if err := a.Append(deadline(t), makeEntries(1001, 1001)); err == nil {
		t.Error("the appender did not fail")
	}
	if e := extentOf(t, l); e.Last != 1000 || e.Entries != 1000 {
		t.Fatalf("the replica holds %+v", e)
	}
	appendAll(t, l, logstore.AppenderConfig{Last: 1000}, makeEntries(1001, 2000))
	sameEntries(t, readTo(t, l, 1, 2000), makeEntries(1, 2000))
}

// No record is lost or duplicated.
func TestRestartDuringJournalWrites(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "us-east"))
	j := openJournal(t, b)
	const many = 3000
	restarted := make(chan error, 1)
	err := j.PutAll(deadline(t), func(yield func(string, []byte) bool) {
		for i := 0; i < many && yield(fmt.Sprint(i), fmt.Append(nil, i)); i++ {
			if i == 1000 {
				go func() { restarted <- b.Restart(deadline(t)) }()
			}
			if i == 2000 {
				if err := <-restarted; err != nil {
					t.Error(err)
				}
			}
		}
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	err = j.Each(deadline(t), 0, func(r logstore.Record) error {
		if seen[r.Key] || string(r.Data) != r.Key {
			return fmt.Errorf("record %d is %s: %s, seen %t", r.Seq, r.Key, r.Data, seen[r.Key])
		}
		seen[r.Key] = true
		return nil
	})
	if err != nil || len(seen) != many {
		t.Fatalf("%d records, %v", len(seen), err)
	}
}

// The agent's subscriptions must be restored.
func TestClientsAreServedAfterARestart(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "us-east"))
	openOrigin(t, b)
	for range 3 {
		if err := b.Restart(deadline(t)); err != nil {
			t.Fatal(err)
		}
		js, err := connect(t, b).JetStream()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := js.StreamInfo(orders.Stream()); err != nil {
			t.Fatal(err)
		}
		if _, err := js.Publish("orders.a", nil); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFailedRestartCanBeRetried(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	store := filepath.Join(cfg.Data, "jetstream")
	if err := os.Rename(store, store+".away"); err != nil {
		t.Fatal(err)
	}
	b.server().Shutdown()
	b.server().WaitForShutdown()
	if err := os.RemoveAll(store); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(store, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := b.Restart(deadline(t)); !errors.Is(err, embedded.ErrStart) {
		t.Fatalf("got %v", err)
	}
	if err := b.engine.Failing(); !errors.Is(err, embedded.ErrEngine) {
		t.Fatalf("without a server: %v", err)
	}
	if err := errors.Join(os.Remove(store), os.Rename(store+".away", store), b.Restart(deadline(t)), b.engine.Failing()); err != nil {
		t.Fatal(err)
	}
	b.Close()
	if err := b.Restart(deadline(t)); !errors.Is(err, jsapi.ErrClosed) {
		t.Fatalf("after Close: %v", err)
	}
}

// The storage engine opens its files again by itself. It knows that the failed write was not acknowledged, so nothing is unclean.
func TestLogContinuesAfterFailedWrite(t *testing.T) {
	if parallel.Isolate(t) {
		return
	}
	cfg := testConfig(t, "us-east")
	cfg.TailLost = func(id geo.CommitLog) error { return fmt.Errorf("%s is unclean", id) }
	b := openBroker(t, cfg)
	l := openOrigin(t, b)
	js := must.Get(connect(t, b).JetStream(nats.MaxWait(500 * time.Millisecond)))(t)
	free := fullDisk(t, 4<<20)
	large, acked := make([]byte, 100<<10), geo.Offset(0)
	for ; acked < 100; acked++ {
		rand.Read(large) // the WAL is compressed
		if _, err := js.Publish("orders.a", large, nats.RetryAttempts(0)); err != nil {
			break
		}
	}
	free()
	if acked == 0 || acked == 100 {
		t.Fatalf("the disk failed after %d messages", acked)
	}
	await(t, func() bool { _, err := js.Publish("orders.a", []byte("after")); return err == nil })
	must.NoError(t, b.engine.Failing())
	must.NoError(t, b.Restart(deadline(t)))
	if e := extentOf(t, l); e.Last <= acked || e.First != 1 || e.Entries != uint64(e.Last) {
		t.Fatalf("%d messages were acknowledged, the log holds %+v", acked+1, e)
	}
}
