package logadmin

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/ledger"
	"geomq/internal/testkit/must"
)

// orphanAt returns a record as a recovery stores it. Its ID and its body are key.
func orphanAt(offset geo.Offset, subject, key string) ledger.Record {
	header := entry.Block(map[string][]string{entry.MessageID: {key}})
	e := entry.Entry{Offset: offset, Time: time.Now().UnixNano(), Subject: []byte(subject), Header: header, Body: []byte(key)}
	return ledger.Record{Log: orders, Entry: e, Automatic: true, At: time.Now()}
}

func (n *testNode) orphan(records ...ledger.Record) {
	n.t.Helper()
	for _, r := range records {
		must.NoError(n.t, n.svc.Store.Records.Ledger.Put(n.t.Context(), r))
	}
}

// wantAfterPass makes one automatic pass, and compares the marks of the ledger's records by key. An open record has "".
func (n *testNode) wantAfterPass(want map[string]string) {
	n.t.Helper()
	_, err := n.svc.republishLedgers(n.t.Context())
	got := map[string]string{}
	for _, r := range must.Get(n.svc.Store.Records.Ledger.List(n.t.Context(), ledger.Filter{}))(n.t) {
		got[r.Key()] = r.RepublishedAs
	}
	if !maps.Equal(got, want) {
		n.t.Errorf("the records are closed as %q, want %q; the pass returned %v", got, want, err)
	}
}

func TestOnlyAutomaticRecordsAreRepublished(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	old := orphanAt(50, "orders.new", "of an earlier release")
	old.Automatic = false
	retired := orphanAt(51, "bills.new", "of a retired log")
	retired.Log.Log = "BILLS"
	n.orphan(old, retired, orphanAt(52, "former.topic", "refused"), orphanAt(53, "orders.new", "lost"))
	want := map[string]string{"of an earlier release": "", "of a retired log": "", "refused": "", "lost": ""}

	n.svc.Config.Logs[0].HoldOrphans = true
	n.wantAfterPass(want)
	n.svc.Config.Logs[0].HoldOrphans = false
	want["lost"] = "ORDERS@us-east/1/7"
	n.wantAfterPass(want)
	n.wantAfterPass(want)
	n.wantOffsets(1, 2, 3, 4, 5, 6, 7)
	header := must.Get(n.svc.Entry(t.Context(), orders.Stream(), 7))(t).Header
	if string(entry.Value(header, entry.MessageID)) != "lost" || string(entry.Value(header, entry.Republished)) != "ORDERS@us-east/0/53" {
		t.Errorf("the republished entry has the header %q", header)
	}
}

func TestOrphanIsRetriedUntilItsLogOpens(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.orphan(orphanAt(50, "orders.new", "lost"))
	n.log.Leads.Store(false)
	n.wantAfterPass(map[string]string{"lost": ""})
	n.log.Leads.Store(true)
	n.wantAfterPass(map[string]string{"lost": "ORDERS@us-east/1/7"})
}

func TestPurgesCoverOrphansThatPrecedeThem(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	purge := func(op api.PurgeRequest) {
		op.Log = orders.Stream()
		must.Get(n.svc.Purge(t.Context(), op, ignoreSteps))(t)
	}
	before := []ledger.Record{
		orphanAt(2, "orders.new", "trimmed"), orphanAt(50, "orders.4711", "erased"), orphanAt(51, "orders.4712", "only planned"),
	}
	deleted := orphanAt(5, "", "")
	deleted.Entry = must.Get(n.log.Stored().Entry(t.Context(), 5))(t)
	purge(api.PurgeRequest{Subject: "orders.4711"}) // matches nothing in the log
	purge(api.PurgeRequest{Subject: "orders.4712", DryRun: true})
	purge(api.PurgeRequest{Before: 3})
	must.Get(n.svc.Delete(t.Context(), api.DeleteRequest{Log: orders.Stream(), Offsets: geo.Ranges{{First: 5, Last: 5}}}, ignoreSteps))(t)

	n.orphan(append(before, deleted, orphanAt(52, "orders.4711", "later"))...)
	n.wantAfterPass(map[string]string{
		"trimmed": api.OrphanPurged, "erased": api.OrphanPurged, deleted.Key(): api.OrphanPurged,
		"only planned": "ORDERS@us-east/1/7", "later": "ORDERS@us-east/1/8",
	})
}

func TestPurgesOfTheOldestEntriesShareOneRecord(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	records := []ledger.Record{orphanAt(3, "orders.new", "trimmed"), orphanAt(4, "orders.new", "lost")}
	for _, before := range []geo.Offset{2, 4, 3} {
		must.Get(n.svc.Purge(t.Context(), api.PurgeRequest{Log: orders.Stream(), Before: before}, ignoreSteps))(t)
	}
	scopes := slices.DeleteFunc(slices.Clone(n.events), func(r control.Record) bool { return r.Kind != control.PurgeRecorded })
	if len(scopes) != 1 {
		t.Errorf("the control log has %d records of purges, want 1", len(scopes))
	}
	n.orphan(records...)
	n.wantAfterPass(map[string]string{"trimmed": api.OrphanPurged, "lost": "ORDERS@us-east/1/7"})
}

// showHook calls onShow before a record is read for republishing.
type showHook struct {
	ledgerStore
	onShow func()
}

func (h showHook) Show(ctx context.Context, id string) (ledger.Record, error) {
	h.onShow()
	return h.ledgerStore.Show(ctx, id)
}

func TestPurgeDuringRepublishingIsNotUndone(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n := newTestNode(t)
	for i := range markBatch + 1 {
		n.orphan(orphanAt(geo.Offset(50+i), "orders.4711", strconv.Itoa(i)))
	}
	// The purge begins in the first batch, after that batch has read the purges.
	purged := make(chan error, 1)
	purge := sync.OnceFunc(func() {
		go func() {
			_, err := n.svc.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Subject: "orders.4711"}, ignoreSteps)
			purged <- err
		}()
	})
	must.Get(n.svc.republishFrom(ctx, showHook{n.svc.Store.Records.Ledger, purge}))(t)
	must.NoError(t, <-purged)
	n.wantOffsets(1, 2, 3, 4, 5, 6)
}

// The broker answers that an ID is a duplicate even if it no longer has the entry, or if the ID was used for another message.
func TestDuplicateIDClosesAnOrphanOnlyIfTheMessageIsStored(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n := newTestNode(t)
	for key, body := range map[string]string{"reused": "another body", "removed": "removed"} {
		ack := must.Get(n.js.Publish(ctx, "orders.new", []byte(body), jetstream.WithMsgID(key)))(t)
		if key == "removed" {
			must.NoError(t, n.log.Stored().DeleteEntries(ctx, []geo.Offset{geo.Offset(ack.Sequence)}))
		}
	}
	must.Get(n.js.Publish(ctx, "orders.new", []byte("resent"), jetstream.WithMsgID("resent")))(t)
	n.orphan(orphanAt(50, "orders.new", "reused"), orphanAt(51, "orders.new", "removed"), orphanAt(52, "orders.new", "resent"))
	n.wantAfterPass(map[string]string{"reused": "", "removed": "", "resent": "ORDERS@us-east/1/9"})
}

func TestRetentionKeepsOpenOrphans(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.svc.Config.Logs[0].Retention.MaxAge = time.Hour
	r := orphanAt(50, "orders.new", "old")
	r.At = time.Now().Add(-2 * time.Hour)
	r.Entry.Time = r.At.UnixNano()
	if n.svc.expired(&r) {
		t.Error("an open record expires")
	}
	r.RepublishedAt = r.At
	if !n.svc.expired(&r) {
		t.Error("a closed record does not expire")
	}
}

func TestRepublishedHeaderFitsTheLimit(t *testing.T) {
	t.Parallel()
	r := ledger.Record{ID: "ORDERS@us-east/0/5", Log: orders, Entry: entry.Entry{Offset: 5}}
	keyed := "NATS/1.0\r\nNats-Msg-Id: ORDERS@us-east/0/5\r\n\r\n"
	for limit, want := range map[int]string{0: "", len(keyed): keyed} {
		if got := republishedHeader(&r, limit); string(got) != want {
			t.Errorf("within %d bytes: got %q, want %q", limit, got, want)
		}
	}
}
