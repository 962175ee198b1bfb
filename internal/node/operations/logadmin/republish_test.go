package logadmin

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/ledger"
	"geomq/internal/testkit/must"
)

func TestRepublishKeepsKeysAndSkipsResentEntries(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n := newTestNode(t)
	must.NoError(t, n.svc.Store.Records.Ledger.PutAll(ctx, func(yield func(ledger.Record) bool) {
		for i, key := range []string{"resent", "lost"} {
			header := entry.Block(map[string][]string{entry.MessageID: {key}, jetstream.ExpectedLastSeqHeader: {"49"}})
			e := entry.Entry{Offset: geo.Offset(50 + i), Subject: []byte("orders.new"), Header: header, Time: time.Now().UnixNano()}
			if !yield(ledger.Record{Log: orders, Entry: e, Found: "us-east", At: e.When()}) {
				return
			}
		}
	}))
	must.Get(n.js.Publish(ctx, "orders.new", nil, jetstream.WithMsgID("resent")))(t)

	for _, want := range []uint64{1, 0} { // a second run finds nothing to do
		out := must.Get(n.svc.Republish(ctx, api.RepublishRequest{Log: orders.Stream()}, ignoreSteps))(t)
		if out.Entries != want {
			t.Errorf("got %+v, want %d entries", out, want)
		}
	}
	n.wantOffsets(1, 2, 3, 4, 5, 6, 7, 8)
	header := must.Get(n.svc.Entry(ctx, orders.Stream(), 8))(t).Header
	if key := entry.Value(header, entry.MessageID); string(key) != "lost" {
		t.Errorf("the republished entry has the key %q", key)
	}
}
