package broker

import (
	"context"
	"reflect"
	"sync"
	"testing"

	"geomq/broker/log/storage"
	"geomq/geo"
	"geomq/internal/testkit"
)

// While a replica catches up, every entry that a reader could have seen must survive a kill, and no index may turn
// unwritten entries into a hole. Each trim writes the index.
func TestVisibleEntriesSurviveKill(t *testing.T) {
	skipOnEngine(t, "block files")
	cfg := testConfig(t, "eu-west")
	l := openReplica(t, openBroker(t, cfg), 1)
	a, err := l.Appender(deadline(t), storage.AppenderConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	// The lookup waits for the batch in progress. If it preceded each kill, no kill would happen within a batch.
	store := reflect.ValueOf(l.broker.api.Store(l.id.Stream())).Elem()
	lock := (*sync.RWMutex)(store.FieldByName("mu").Addr().UnsafePointer())
	var work sync.WaitGroup
	defer work.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	work.Go(func() {
		for o := geo.Offset(1); ctx.Err() == nil; o += 500 {
			if err := a.Append(t.Context(), makeEntries(o, o+499)); err != nil {
				t.Error(err)
				return
			}
		}
	})
	work.Go(func() {
		for first := geo.Offset(1); ctx.Err() == nil; first += 100 {
			if err := l.Trim(t.Context(), min(first, a.Applied()+1)); err != nil {
				t.Error(err)
				return
			}
		}
	})

	for kill := range geo.Offset(5) {
		await(t, func() bool { return a.Applied() >= 2000*(kill+1) || a.Err() != nil })
		killed := cfg
		killed.Data, killed.Listen = t.TempDir(), "127.0.0.1:0"
		lock.RLock() // as every reader does
		seen := geo.Offset(store.FieldByName("state").FieldByName("LastSeq").Uint())
		err := testkit.CopyLiveDir(killed.Data, cfg.Data)
		lock.RUnlock()
		if err != nil {
			t.Fatal(err)
		}
		b := openBroker(t, killed)
		again, err := b.Lookup(deadline(t), orders)
		if err != nil {
			t.Fatal(err)
		}
		e := extentOf(t, again)
		if missing, err := again.Missing(deadline(t), e.Range()); err != nil || len(missing) > 0 || e.Last < seen {
			t.Fatalf("offset %d was visible; after the kill the log holds %d to %d without %v, %v", seen, e.First, e.Last, missing, err)
		}
		if from := max(e.First, e.Last-200); from <= e.Last { // else all was trimmed
			sameEntries(t, readTo(t, again, from, e.Last), makeEntries(from, e.Last))
		}
		b.Close()
	}
}
