package legacy

import (
	"context"
	"fmt"
	"testing"
	"time"

	"geomq/broker"
	"geomq/broker/log/streams"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
)

type noTails struct{}

func (noTails) TailOf(geo.CommitLog) *checkpoint.Tail { return nil }

// openStore starts a broker of us-east.
func openStore(t *testing.T) *logs.Store {
	t.Helper()
	b, err := broker.Open(t.Context(), broker.Config{
		Name: "us-east-1", Cluster: "us-east", Data: t.TempDir(), Listen: "127.0.0.1:0", Secret: []byte("a secret that only this test uses"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	records, err := logs.OpenRecords(t.Context(), b, "us-east", 1)
	if err != nil {
		t.Fatal(err)
	}
	return &logs.Store{Broker: b, Records: records, Tails: noTails{}, Window: 1 << 20}
}

// newReplica creates the replica of an origin's ORDERS with these entries.
func newReplica(t *testing.T, store *logs.Store, origin geo.Region, entries []entry.Entry) logs.Stored {
	t.Helper()
	log, err := store.Broker.OpenReplica(t.Context(), streams.ReplicaConfig{ID: geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: origin}, First: 1})
	if err != nil {
		t.Fatal(err)
	}
	appender, err := store.Of(log).Append(t.Context(), 0, func(geo.Offset) {})
	if err == nil {
		defer appender.Close()
		err = appender.Append(t.Context(), entries, false)
	}
	if err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		if extent, err := log.Extent(ctx); err != nil || int(extent.Last) != len(entries) {
			return fmt.Errorf("the replica ends at %d of %d: %v", extent.Last, len(entries), err)
		}
		return nil
	})
	return store.Of(log)
}
