package logadmin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit/must"
	"geomq/mirror/verify"
)

func deleteRequest(offsets ...geo.Offset) api.DeleteRequest {
	return api.DeleteRequest{Log: orders.Stream(), Offsets: geo.RangesOf(offsets)}
}

func (n *testNode) digests() (all []entry.Digest) {
	n.t.Helper()
	query := api.DigestQuery{Stream: orders.Stream(), Range: geo.Range{First: 1, Last: 6}, Step: 1}
	must.NoError(n.t, n.svc.Digests(n.t.Context(), query, func(s verify.Stretch) error {
		all = append(all, s.Digest)
		return nil
	}))
	return all
}

func TestDeletionIsRecordedWithDigestsBeforeEntriesAreRemoved(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	before := n.digests()
	recorded := false
	out := must.Get(n.svc.Delete(t.Context(), deleteRequest(2, 5), func(s api.Step) {
		if s.Name == "record the deletions" && s.State == api.StepDone {
			recorded = true
			n.wantRecorded(2, 5)
			n.wantOffsets(1, 2, 3, 4, 5, 6)
		}
	}))(t)
	if !recorded || out.Entries != 2 || !slices.Equal(out.Outstanding, n.Silent()) {
		t.Errorf("recorded: %t; got %+v, want 2 entries, outstanding in eu-west", recorded, out)
	}
	n.wantOffsets(1, 3, 4, 6)
	if after := n.digests(); len(after) != 6 || !slices.Equal(after, before) {
		t.Errorf("the digests were %v, and are %v", before, after)
	}
}

func TestInterruptedDeletionIsFinishedByTheNextButNotByADryRun(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n := newTestNode(t)
	must.NoError(t, n.log.Stored().RecordDeletions(ctx, logs.EmptyDeletions(geo.Ranges{{First: 2, Last: 2}}), "", func(uint64) {}))
	for _, op := range []api.PurgeRequest{{Subject: "orders.odd"}, {Before: 4}} {
		op.Log = orders.Stream()
		op.DryRun = true
		if out := must.Get(n.svc.Purge(ctx, op, ignoreSteps))(t); out.Entries != 3 {
			t.Errorf("%+v: got %+v, want 3 entries", op, out)
		}
	}
	n.wantOffsets(1, 2, 3, 4, 5, 6)
	must.Get(n.svc.Delete(ctx, deleteRequest(4), ignoreSteps))(t)
	n.wantOffsets(1, 3, 5, 6)
	n.wantRecorded(2, 4)
}

// objector is a feature for which every operation is a loss.
type objector struct{ lifecycle.Feature }

func (objector) Name() string { return "groups" }

func (objector) Assess(context.Context, lifecycle.Operation) ([]lifecycle.Consequence, error) {
	return []lifecycle.Consequence{{Severity: lifecycle.Loss, Text: "a group has not processed them"}}, nil
}

func TestRefusedOperationChangesNothing(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n := newTestNode(t)
	wantRefused := func(_ api.Outcome, err error) {
		t.Helper()
		if !errors.Is(err, api.ErrRefused) {
			t.Errorf("got %v, want a refusal", err)
		}
		n.wantOffsets(1, 2, 3, 4, 5, 6)
		n.wantRecorded()
	}
	wantRefused(n.svc.Delete(ctx, deleteRequest(7), ignoreSteps))
	wantRefused(n.svc.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Before: 8}, ignoreSteps))

	n.unverified = api.ErrRefused
	wantRefused(n.svc.Delete(ctx, deleteRequest(2), ignoreSteps))

	n.unverified = nil
	n.svc.Features.Features = []lifecycle.Feature{objector{}}
	wantRefused(n.svc.Delete(ctx, deleteRequest(2), ignoreSteps))
	wantRefused(n.svc.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Before: 3}, ignoreSteps))
	must.Get(n.svc.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Before: 3, AcceptLoss: "groups"}, ignoreSteps))(t)
	n.wantOffsets(3, 4, 5, 6)
}

// Other regions still have an entry that the origin has lost.
func TestLostEntryIsNotReportedAsDeleted(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n := newTestNode(t)
	must.NoError(t, n.log.Stored().DeleteEntries(ctx, []geo.Offset{4}))
	if _, err := n.svc.Delete(ctx, deleteRequest(3, 4), ignoreSteps); !errors.Is(err, api.ErrRefused) {
		t.Errorf("delete: got %v, want a refusal", err)
	}
	_, err := n.svc.Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Subject: "orders.even"}, ignoreSteps)
	if err == nil || !strings.Contains(err.Error(), "may match too") {
		t.Errorf("purge: got %v, want an error about the lost entry", err)
	}
	n.wantOffsets(1, 3, 5)
}

func TestPurgeKeepsTheNewestEntriesWithoutCountingHoles(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	must.Get(n.svc.Purge(t.Context(), api.PurgeRequest{Log: orders.Stream(), Subject: "orders.even"}, ignoreSteps))(t)
	keep := func(entries uint64, want ...geo.Offset) {
		t.Helper()
		must.Get(n.svc.Purge(t.Context(), api.PurgeRequest{Log: orders.Stream(), Keep: &entries}, ignoreSteps))(t)
		n.wantOffsets(want...)
	}
	keep(4, 1, 3, 5)
	keep(2, 3, 5)
	keep(0)
}

// eu-west has recorded the purge when it had two entries. Offset 3 was unreplicated, and offset 5 may be newer than the purge.
func TestReturningOriginNumbersAPendingPurgeAndSparesNewerEntries(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n := newTestNode(t)
	at := must.Get(n.log.Stored().OriginTime(ctx, 5))(t).Add(geo.ClockTolerance)
	purge := pendingPurge{ID: "1", Stream: orders.Stream(), Subject: "orders.odd", End: 2, At: at, By: "eu-west"}
	request := purgeRecord(control.PurgeRequested, purge.ID, "", purge)
	must.NoError(t, n.svc.Pending.Read("eu-west", request))
	catchUp := func(wantComplete bool) {
		t.Helper()
		must.NoError(t, n.svc.CatchUpOnPurges(ctx, n.log))
		for _, r := range n.events {
			if r.Kind == control.PurgeApplied {
				must.NoError(t, n.svc.Pending.Read("us-east", r))
			}
		}
		n.wantOffsets(2, 4, 5, 6)
		if obsolete, pending := n.svc.Pending.Obsolete(request), n.svc.Purged(ctx, orders); obsolete != wantComplete || pending == wantComplete {
			t.Errorf("obsolete: %t, pending: %t; want complete: %t", obsolete, pending, wantComplete)
		}
	}
	n.unverified = api.ErrRefused
	catchUp(false)
	n.wantRecorded()

	n.unverified = nil
	catchUp(true)
	n.wantRecorded(1, 3)
}
