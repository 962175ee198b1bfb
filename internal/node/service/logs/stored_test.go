package logs_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"geomq/broker"
	"geomq/broker/log/logdef"
	"geomq/broker/log/part"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
	"geomq/mirror"
)

func TestMain(m *testing.M) { parallel.Run(m, 8) }

var orders = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}

type noTails struct{}

func (noTails) TailOf(geo.CommitLog) *checkpoint.Tail { return nil }

// order returns the entry at an offset. The origin has stored one each second.
func order(offset geo.Offset) *entry.Entry {
	stored := time.Date(2020, 1, 1, 0, 0, int(offset), 0, time.UTC)
	return &entry.Entry{Offset: offset, Subject: []byte("orders.new"), Body: fmt.Append(nil, "order ", offset), Time: stored.UnixNano()}
}

// openReplica returns a replica in eu-west with the offsets 1 to 8.
func openReplica(t *testing.T) logs.Stored {
	t.Helper()
	ctx := t.Context()
	b := must.Get(broker.Open(ctx, broker.Config{
		Name: "eu-west-1", Cluster: "eu-west", Data: t.TempDir(), Listen: "127.0.0.1:0", Secret: []byte("secret"),
	}))(t)
	t.Cleanup(func() { b.Close() })
	store := &logs.Store{Broker: b, Window: 1 << 20, Tails: noTails{}, Records: must.Get(logs.OpenRecords(ctx, b, "eu-west", 1))(t)}
	held := store.Of(must.Get(b.OpenReplica(ctx, logdef.ReplicaConfig{ID: orders}))(t))
	appender := must.Get(held.Append(ctx, 0, func(geo.Offset) {}))(t)
	defer appender.Close()
	for offset := range geo.Offset(8) {
		must.NoError(t, appender.Append(ctx, []entry.Entry{*order(offset + 1)}))
	}
	must.WaitFor(t, testkit.RequestTimeout, "the last entry", func() bool { return must.Get(held.Extent(ctx))(t).Last == 8 })
	return held
}

func deletionOf(number uint64, offsets ...geo.Offset) geo.Deletion {
	d := geo.Deletion{Number: number, Block: geo.BlockOf(offsets[0]), Offsets: offsets, At: 1}
	var hasher entry.Hasher
	for _, offset := range offsets {
		d.Digests = append(d.Digests, hasher.Entry(order(offset)))
	}
	return d
}

var everything = geo.Range{First: 1, Last: 100}

func wantEntries(t *testing.T, held logs.Stored, r geo.Range, want ...geo.Offset) {
	t.Helper()
	var got []geo.Offset
	for e, err := range logs.Entries(t.Context(), held, r) {
		must.NoError(t, err)
		got = append(got, e.Offset)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the entries in %s are %v, want %v", r, got, want)
	}
}

func wantOffsets(t *testing.T, what string, got geo.Ranges, want ...geo.Offset) {
	t.Helper()
	if !slices.Equal(geo.OffsetsOf(got), want) {
		t.Errorf("the %s offsets are %v, want %v", what, got, want)
	}
}

func TestEntriesSkipsHolesAndDoesNotWaitAtTheEnd(t *testing.T) {
	t.Parallel()
	held := openReplica(t)
	must.NoError(t, held.DeleteEntries(t.Context(), []geo.Offset{1, 4, 8}))
	wantEntries(t, held, everything, 2, 3, 5, 6, 7)
	wantEntries(t, held, geo.Range{First: 3, Last: 4}, 3)
	wantEntries(t, held, geo.Range{First: 8, Last: 100})
}

func TestCheckedEntriesStopAtHoleWithoutReason(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	held := openReplica(t).Checked()
	must.NoError(t, held.Delete(ctx, deletionOf(1, 2, 4)))
	must.NoError(t, held.DeleteEntries(ctx, []geo.Offset{5, 8}))
	wantEntries(t, held, geo.Range{First: 1, Last: 4}, 1, 3)
	for from, want := range map[geo.Offset]geo.Offset{1: 5, 6: 8} {
		var failure error
		for _, failure = range logs.Entries(ctx, held, geo.Range{First: from, Last: 8}) {
		}
		if damage, is := errors.AsType[*part.DamageError](failure); !is || damage.Offset != want {
			t.Errorf("reading from %d ends with %v, want damage at %d", from, failure, want)
		}
	}
	must.NoError(t, held.SetGaps(ctx, geo.RangesOf([]geo.Offset{5, 8})))
	wantEntries(t, held, everything, 1, 3, 6, 7)
}

func TestOnlyHolesWithoutARecordedReasonAreUnexplained(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	held := openReplica(t)
	must.NoError(t, held.DeleteEntries(ctx, []geo.Offset{3, 4, 5}))
	must.NoError(t, held.Delete(ctx, deletionOf(1, 2)))
	must.NoError(t, held.Store.Records.Provisional.Add(ctx, orders, []geo.Deletion{deletionOf(0, 3)}))
	must.NoError(t, held.SetGaps(ctx, geo.Ranges{{First: 4, Last: 4}}))
	wantOffsets(t, "unexplained", must.Get(held.Unexplained(ctx))(t), 5)

	// Before a rebuild, the numbered deletions are forgotten, and the provisional ones stay.
	must.NoError(t, held.Store.Records.Deletions.Drop(ctx, orders))
	wantOffsets(t, "unexplained", must.Get(held.Unexplained(ctx))(t), 2, 5)
}

func TestProvisionalDeletionsNameEachOffsetOnceAndAreErased(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	held := openReplica(t)
	records := held.Store.Records
	for _, d := range []geo.Deletion{deletionOf(7, 2, 3), deletionOf(7, 3, 4), deletionOf(9, 2)} {
		must.NoError(t, records.Provisional.Add(ctx, orders, []geo.Deletion{d}))
	}
	all := must.Get(held.Provisional(ctx))(t)
	if len(all) != 2 || !slices.Equal(all[1].Digests, deletionOf(2, 4).Digests) {
		t.Errorf("got %+v, want a second and last record with only offset 4", all)
	}
	must.NoError(t, records.Deletions.Record(ctx, orders, deletionOf(1, 3, 6)))
	unnumbered := must.Get(records.Provisional.Unnumbered(ctx, orders, geo.FirstEpochs()))(t)
	wantOffsets(t, "unnumbered", geo.Deleted(unnumbered), 2, 4)

	must.NoError(t, held.EraseDeleted(ctx))
	wantEntries(t, held, everything, 1, 5, 7, 8)
}

func TestDeletionFromAnotherHistoryIsRejected(t *testing.T) {
	t.Parallel()
	held := openReplica(t)
	must.NoError(t, held.Delete(t.Context(), deletionOf(1, 2)))
	otherEntry := deletionOf(2, 3, 5)
	otherEntry.Digests[1][0]++
	for name, c := range map[string]struct {
		deletion geo.Deletion
		isNew    bool
		err      error
	}{
		"recorded":            {deletion: deletionOf(1, 2)},
		"next":                {deletion: deletionOf(2, 3, 5), isNew: true},
		"beyond the end":      {deletion: deletionOf(2, 20), isNew: true},
		"with a taken number": {deletion: deletionOf(1, 3), err: logs.ErrContradicts},
		"of another entry":    {deletion: otherEntry, err: logs.ErrContradicts},
	} {
		if isNew, err := held.CheckDeletion(t.Context(), &c.deletion); isNew != c.isNew || !errors.Is(err, c.err) {
			t.Errorf("%s: got %t, %v; want %t, %v", name, isNew, err, c.isNew, c.err)
		}
	}
}

// The origin has lost the entries after offset 6, and retention has since passed them.
func TestOrphanedEntriesAreRemovedOnlyIntoTheLedger(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	held := openReplica(t)
	epochs := append(geo.FirstEpochs(), geo.Epoch{Number: 2, PrevEnd: 6, First: 50})
	must.NoError(t, held.TrimToOrigin(ctx, geo.Extent{First: 60, Last: 70, Epochs: epochs}))
	wantEntries(t, held, everything, 7, 8)

	must.NoError(t, held.Retire(ctx, geo.Range{First: 7, Last: 49}, "the origin has lost them"))
	wantEntries(t, held, everything)
	var kept []string
	must.NoError(t, held.Store.Records.Ledger.Each(ctx, ledger.Filter{Log: orders}, func(r ledger.Record) error {
		kept = append(kept, string(r.Entry.Body))
		if !r.Automatic {
			t.Errorf("%s waits for an operator", r.ID)
		}
		return nil
	}))
	if want := []string{"order 7", "order 8"}; !slices.Equal(kept, want) {
		t.Errorf("the ledger has %q, want %q", kept, want)
	}
}

func TestMissingStreamIsReportedAsErrNoLog(t *testing.T) {
	t.Parallel()
	store := openReplica(t).Store
	if _, err := store.Open(t.Context(), geo.ControlLog("us-east")); !errors.Is(err, mirror.ErrNoLog) {
		t.Errorf("got %v, want %v", err, mirror.ErrNoLog)
	}
}

// partition is a network in which no other region is reachable.
type partition struct{}

func (partition) Ask(context.Context, geo.Region, []byte) ([]byte, error) {
	return nil, mirror.ErrNoSource
}

func TestStartWithoutTheOriginIsExactOnlyBeforeANewerEntry(t *testing.T) {
	t.Parallel()
	log := &logs.Log{
		ID: orders, Region: "eu-west", Config: configs.Log{Regions: []geo.Region{"us-east", "eu-west"}},
		Store: openReplica(t).Store, Querier: partition{},
		Link: mirror.NewLink(mirror.LinkConfig{Log: orders, Holders: []geo.Region{"us-east"}}),
	}
	for name, c := range map[string]struct {
		start time.Time
		after geo.Offset
		exact bool
	}{
		"at the first entry":      {order(1).When(), 0, true},
		"in the middle":           {order(5).When(), 4, true},
		"after the local entries": {order(20).When(), 8, false},
		"in the future":           {time.Now().Add(time.Hour), 8, false},
	} {
		moment := must.Get(logs.At(t.Context(), []*logs.Log{log}, nil, c.start, nil))(t)
		if floor := moment.Floors[orders.Stream()]; floor.Offset != c.after || floor.Exact() != c.exact {
			t.Errorf("%s: got %+v, want offset %d, exact: %t", name, floor, c.after, c.exact)
		}
	}
}
