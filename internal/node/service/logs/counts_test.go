package logs

import (
	"context"
	"errors"
	"testing"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service/ledger"
)

// unreadableStore is a ledger's store that cannot be listed.
type unreadableStore struct{ ledger.Store }

func (unreadableStore) Each(context.Context, uint64, func(ledger.Stored) error) error {
	return errors.New("timeout")
}

func TestRemovalIsCountedAfterAFailedCount(t *testing.T) {
	b, err := broker.Open(t.Context(), broker.Config{
		Name: "us-east-1", Cluster: "us-east", Data: t.TempDir(), Listen: "127.0.0.1:0", Secret: []byte("a secret that only this test uses"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	ctx := t.Context()
	records, err := OpenRecords(ctx, b, "us-east", 1)
	if err != nil {
		t.Fatal(err)
	}
	id := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	count := func(l *ledger.Ledger) uint64 {
		records.Counts.at = time.Time{} // countInterval has passed
		records.Counts.Count(ctx, l)
		return records.Counts.Counted()[id].Entries
	}

	orphan := ledger.Record{Log: id, Epoch: 1, Entry: entry.Entry{Offset: 1, Subject: []byte("orders.created")}, At: time.Now()}
	if err := records.Ledger.Put(ctx, orphan); err != nil {
		t.Fatal(err)
	}
	if got := count(records.Ledger); got != 1 {
		t.Fatalf("counted %d entries, want 1", got)
	}

	if _, err := records.Ledger.Forget(ctx, func(*ledger.Record) bool { return true }); err != nil {
		t.Fatal(err)
	}
	records.Counts.Changed.Store(true)
	if got := count(ledger.New(unreadableStore{ledgerStore{records.Counts.journal}})); got != 1 {
		t.Errorf("counted %d entries after an error, want the previous count", got)
	}
	if got := count(records.Ledger); got != 0 {
		t.Errorf("counted %d entries after their removal", got)
	}
}
