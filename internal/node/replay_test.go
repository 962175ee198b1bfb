package node_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// replayOf returns a request for all entries that a node has of the part orders.
func (w *deployment) replayOf(at geo.Region) api.ReplayRequest {
	op := api.ReplayRequest{Log: orders.Stream()}
	for _, e := range w.held(at) {
		op.Entries = append(op.Entries, api.ReplayEntry{Offset: e.Offset, Time: e.Time, Subject: e.Subject, Header: e.Header, Body: e.Body})
	}
	return op
}

// processes has a group acknowledge its next messages of a part, whose bodies must have these numbers.
func (w *deployment) processes(at geo.Region, stream, name string, want ...int) {
	w.t.Helper()
	js := w.client(at)
	for _, number := range want {
		m := w.nextMessage(js, stream, name)
		if got := string(m.Data()); got != fmt.Sprint("message ", number) {
			w.t.Fatalf("%s received %q, want message %d", name, got, number)
		}
		must.NoError(w.t, m.DoubleAck(w.t.Context()))
	}
}

func TestWrongPurgeIsUndoneForTheGroupsThatMissedIt(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	for _, name := range []string{"FAST", "SLOW"} {
		must.NoError(t, w.createGroup("us-east", api.CreateGroupRequest{Name: name, Topic: "orders.>", Scope: group.Once}))
	}
	w.publish(w.client("us-east"), 5)
	backup := w.replayOf("us-east")
	w.processes("us-east", orders.Stream(), "FAST", 0, 1, 2, 3, 4)
	w.processes("us-east", orders.Stream(), "SLOW", 0, 1)
	w.awaitGroupPart("us-east", "FAST", func(p api.GroupPart) bool { return p.Floor == 5 })
	w.awaitGroupPart("us-east", "SLOW", func(p api.GroupPart) bool { return p.Floor == 2 })
	if got := w.mustExecute("us-east", backup).Replayed; got.Published != 0 || got.Present != 5 {
		t.Errorf("before the purge: %+v", got)
	}

	for want, e := range map[string]api.ReplayEntry{"another message at offset 1": {Offset: 1, Time: 1}, "has not reached offset 99": {Offset: 99}} {
		w.holds("eu-west", orders.Stream(), 5)
		_, err := w.execute("eu-west", api.ReplayRequest{Log: orders.Stream(), Entries: []api.ReplayEntry{e}})
		if !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}

	w.mustExecute("us-east", api.PurgeRequest{Log: orders.Stream(), Subject: "orders.created.3"}) // a customer's erasure
	w.mustExecute("us-east", api.PurgeRequest{Log: orders.Stream(), Subject: "orders.>"})
	skipped := w.mustExecute("us-east", backup).Replayed
	for name, d := range skipped.Deleted {
		if strings.Contains(d.Text, "orders.> was purged") && d.Messages == 5 {
			backup.Undo = append(backup.Undo, name)
		}
	}
	if skipped.Published != 0 || len(skipped.Deleted) != 2 || len(backup.Undo) != 1 {
		t.Fatalf("without naming a deletion: %+v", skipped)
	}

	plan := backup
	plan.DryRun = true
	for _, op := range []api.ReplayRequest{plan, backup} {
		if got := w.mustExecute("us-east", op).Replayed; got.Published != 4 || !maps.Equal(got.Groups, map[string]uint64{"SLOW": 2}) {
			t.Errorf("with dry run %t: %+v", op.DryRun, got)
		}
	}
	w.awaitBodies("eu-west", orders, "message 0", "message 1", "message 2", "message 4")
	w.processes("us-east", orders.Stream(), "SLOW", 2, 4)

	// Another region has another log, so no ID can make it refuse them.
	if got := w.mustExecute("eu-west", backup).Replayed; got.Published != 0 || got.Repeated != 4 {
		t.Errorf("the repetition: %+v", got)
	}
	w.publish(w.client("us-east"), 1)
	w.processes("us-east", orders.Stream(), "FAST", 0)

	customer := api.ReplayRequest{Log: "ORDERS", Name: "FAST", Selection: &api.ReplaySelection{Subject: "orders.created.4"}}
	for _, want := range []uint64{1, 0} {
		if got := w.mustExecute("us-east", customer).Replayed; got.Published != want {
			t.Errorf("the replay of one customer: %+v, want %d", got, want)
		}
	}
	w.publish(w.client("us-east"), 2)
	w.processes("us-east", orders.Stream(), "FAST", 4, 0, 1)
	w.processes("us-east", orders.Stream(), "SLOW", 0, 0, 1)
	customer.Round = 1
	if got := w.mustExecute("us-east", customer).Replayed; got.Published != 1 {
		t.Errorf("a second round: %+v", got)
	}
}

func TestUndoReachesAGroupWhoseDeadLetterWasPurged(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	w.createBilling("us-east")
	js := w.client("us-east")
	w.publish(js, 2)
	backup := w.replayOf("us-east")
	w.processes("us-east", orders.Stream(), "BILLING", 0)
	w.rejectAll(js, "BILLING", 1)
	w.awaitDeadLetters("BILLING", 1)
	w.awaitGroupPart("us-east", "BILLING", func(p api.GroupPart) bool { return p.Floor == 2 })
	w.mustExecute("us-east", api.PurgeRequest{Log: orders.Stream(), Before: 3})
	w.mustExecute("us-east", api.AwaitErasureRequest{Log: "ORDERS"})
	w.awaitDeadLetters("BILLING", 0)
	backup.Undo = slices.Collect(maps.Keys(w.mustExecute("us-east", backup).Replayed.Deleted))
	w.mustExecute("us-east", backup)
	w.mustExecute("us-east", api.AwaitErasureRequest{Log: "ORDERS"})
	w.processes("us-east", orders.Stream(), "BILLING", 1)
}

func TestDeletionFollowsRepublishedCopies(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	for _, name := range []string{"A", "B"} {
		must.NoError(t, w.createGroup("us-east", api.CreateGroupRequest{Name: name, Topic: "orders.>", Scope: group.Once}))
	}
	w.holds("eu-west", orders.Stream(), w.publish(w.client("us-east"), 4))
	replay := func(name string) *api.Replayed {
		return w.mustExecute("eu-west", api.ReplayRequest{Log: orders.Stream(), Name: name, Selection: &api.ReplaySelection{}}).Replayed
	}
	replay("A")
	copies := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"}
	w.mustExecute("us-east", api.DeleteRequest{Log: orders.Stream(), Offsets: geo.Ranges{{First: 1, Last: 1}}})
	w.mustExecute("eu-west", api.DeleteRequest{Log: copies.Stream(), Offsets: geo.Ranges{{First: 2, Last: 2}}})
	w.mustExecute("us-east", api.AwaitErasureRequest{Log: "ORDERS"})
	w.awaitBodies("us-east", copies, "message 2", "message 3")

	// The replica has yet to apply this purge.
	w.mustExecute("us-east", api.PurgeRequest{Log: orders.Stream(), Subject: "orders.created.2"})
	if got := replay("B"); got.Published != 1 {
		t.Errorf("the replay: %+v", got)
	}
	w.mustExecute("us-east", api.AwaitErasureRequest{Log: "ORDERS"})
	w.awaitBodies("us-east", copies, "message 3", "message 3")
}

func TestPurgeOfOldestMessagesOutlastsAnOlderDisk(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, longOpenWait(t), "us-east", "eu-west")
	w.holds("eu-west", orders.Stream(), w.publish(w.client("us-east"), 5))
	image := w.image("us-east")
	w.mustExecute("us-east", api.PurgeRequest{Log: orders.Stream(), Before: 4})
	w.mustExecute("us-east", api.AwaitErasureRequest{Log: "ORDERS"})
	w.wipe("us-east")
	must.NoError(t, os.Rename(image, w.cfgs["us-east"].Data))
	w.startAndAwaitReady("us-east")
	w.awaitBodies("us-east", orders, "message 3", "message 4")
}

func (w *deployment) lossReports(ctx context.Context, at geo.Region) (api.LossList, error) {
	client := must.Get(apiclient.NewClient(w.nodes[at].Admin()))(w.t)
	defer client.Close()
	return client.Losses(ctx)
}

func (w *deployment) awaitLossReport(at geo.Region, ok func(api.LostPart) bool) (part api.LostPart) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		list, err := w.lossReports(ctx, at)
		if err != nil || len(list.Reports) != 1 || len(list.Reports[0].Parts) != 1 || !ok(list.Reports[0].Parts[0]) {
			return fmt.Errorf("the reports are %+v: %v", list.Reports, err)
		}
		part = list.Reports[0].Parts[0]
		return nil
	})
	return part
}

func TestLostMessagesAreReportedAndRescued(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, longOpenWait(t), "us-east", "eu-west")
	must.NoError(t, w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}))
	w.holds("eu-west", orders.Stream(), w.publish(w.client("us-east"), 2))
	w.pause("eu-west")
	w.publish(w.client("us-east"), 3)
	w.awaitLink("eu-west", func(l api.Link) bool { return l.OriginHeard != nil && l.OriginHeard.Last == 5 })
	oldDisk := w.replayOf("us-east")
	w.wipe("us-east")
	w.startAndAwaitReady("us-east")

	lost := geo.Ranges{{First: 3, Last: 5}}
	part := w.awaitLossReport("eu-west", func(p api.LostPart) bool { return slices.Equal(p.Lost, lost) })
	if part.MayBeLost[0].First != 6 || part.After.UnixNano() != oldDisk.Entries[1].Time || len(part.Republished) > 0 || !slices.Equal(part.Groups, []string{"BILLING"}) {
		t.Errorf("the report has %+v", part)
	}
	if got := w.mustExecute("us-east", oldDisk).Replayed; got.Published != 3 || got.Present != 2 {
		t.Errorf("the rescue: %+v", got)
	}
	w.awaitLossReport("eu-west", func(p api.LostPart) bool { return slices.Equal(p.Republished, lost) })
	w.processes("us-east", orders.Stream(), "BILLING", 0, 1, 0, 1, 2)

	w.acceptLosses("us-east", "geomq log losses")
	if list := must.Get(w.lossReports(t.Context(), "us-east"))(t); len(list.Reports) > 0 {
		t.Errorf("after the acceptance: %+v", list.Reports)
	}
}
