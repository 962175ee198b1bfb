package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// forgeConflict makes a region's replica of us-east's log conflict with the origin: a different entry at 700, and an
// extra tail.
func (w *deployment) forgeConflict(region geo.Region, tail ...entry.Entry) {
	w.t.Helper()
	err := w.nodes[region].WithLinkPaused(w.t.Context(), orders, func() error {
		held := w.held(region)
		held[699].Body = []byte("another one")
		for i := range tail {
			tail[i].Offset, tail[i].Time = geo.Offset(len(held)+1), held[0].Time
			held = append(held, tail[i])
		}
		w.replace(region, orders, held)
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

// ledger returns the records of a region's ledger.
func (w *deployment) ledger(region geo.Region) []api.LedgerRecord {
	w.t.Helper()
	page, err := w.nodes[region].Backend().LedgerEntries(w.t.Context(), api.LedgerQuery{Limit: 100})
	if err != nil {
		w.t.Fatal(err)
	}
	return page.Records
}

var expectationHeaders = []byte("NATS/1.0\r\nb: 1\r\nNats-Expected-Last-Sequence: 7\r\nA: x\r\na:y\r\nA: z\r\n\r\n")

// A conflicting replica is rebuilt. Its own entries move to the ledger and its old metadata is dropped. Ledger entries
// can be republished once.
func TestRepair(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	w.publish(js, 1500)
	w.holds("eu-west", "ORDERS@us-east", 1500)
	w.forgeConflict("eu-west",
		entry.Entry{Subject: []byte("orders.only"), Header: expectationHeaders, Body: []byte("a")},
		entry.Entry{Subject: []byte("elsewhere.x"), Body: []byte("b")},
		entry.Entry{Subject: []byte("orders.only"), Body: []byte("c")})
	// A previous incarnation of the log had a deletion that the origin does not know.
	if err := w.nodes["eu-west"].RecordDeletion(t.Context(), orders, geo.Deletion{Number: 1, Offsets: []geo.Offset{3}, Digests: [][16]byte{{1}}}); err != nil {
		t.Fatal(err)
	}
	w.awaitLink("eu-west", func(l api.Link) bool { return l.State == api.LinkHalted && l.Cause == "ahead" })
	eu, ctx := w.nodes["eu-west"].Backend(), t.Context()
	op := api.RepairRequest{Log: orders.Stream(), Region: "eu-west"}
	dry := op
	dry.DryRun = true
	wantOutcome(t, 4)(eu.Repair(ctx, dry, ignoreSteps))
	if n := len(w.held("eu-west")); n != 1503 || len(w.ledger("eu-west")) != 0 {
		t.Fatalf("planning a repair leaves %d entries and a ledger of %d", n, len(w.ledger("eu-west")))
	}
	wantOutcome(t, 4)(eu.Repair(ctx, op, ignoreSteps))
	w.awaitEvent("eu-west", "eu-west", "entries of ORDERS@us-east (offsets 1501…1503) are in the ledger of eu-west")
	w.awaitEqual("us-east", "eu-west")
	w.awaitLink("eu-west", streaming)
	w.holds("eu-west", "ORDERS@us-east", w.publish(js, 10))
	testkit.Await(t, startTimeout, func(context.Context) error {
		if l := w.log("eu-west"); l.Deletions != 0 || l.Ledger == nil || l.Ledger.Open != 4 {
			return fmt.Errorf("the rebuilt replica is %+v, its ledger %+v", l, l.Ledger)
		}
		return nil
	})
	wantOutcome(t, 0)(eu.Repair(ctx, op, ignoreSteps))
	w.awaitEqual("us-east", "eu-west")

	var ids []string
	for _, r := range w.ledger("eu-west") {
		ids = append(ids, r.ID)
		if r.Automatic {
			t.Errorf("%s contradicts the origin's log, but does not wait for an operator", r.ID)
		}
	}
	if want := "ORDERS@us-east/1/700 ORDERS@us-east/1/1501 ORDERS@us-east/1/1502 ORDERS@us-east/1/1503"; strings.Join(ids, " ") != want {
		t.Fatalf("the ledger has %v", ids)
	}
	checkRepublish(t, w)
}

// checkRepublish republishes TestRepair's ledger into eu-west's own log.
func checkRepublish(t *testing.T, w *deployment) {
	eu, ctx := w.nodes["eu-west"], t.Context()
	dry := api.RepublishRequest{Region: "eu-west", Log: orders.Stream(), DryRun: true}
	wantOutcome(t, 4)(eu.Backend().Republish(ctx, dry, ignoreSteps))
	// Simulate a crash between publishing and recording it.
	must.Get(w.client("eu-west").Publish(ctx, "orders.only", []byte("c"), jetstream.WithMsgID("ORDERS@us-east/1/1503")))(t)
	outcome, err := eu.Backend().Republish(ctx, api.RepublishRequest{Region: "eu-west", Log: orders.Stream()}, ignoreSteps)
	if err == nil || errors.Is(err, api.ErrRefused) || !strings.Contains(fmt.Sprint(err), "elsewhere.x") || len(outcome.Again) != 3 {
		t.Errorf("of four entries, one with a foreign subject: %+v, %v", outcome.Again, err)
	}
	for _, again := range outcome.Again {
		if again.ID == "ORDERS@us-east/1/1503" && (!again.Duplicate || again.As != "ORDERS@eu-west/1/1") {
			t.Errorf("the broker did not recognise the key: %+v", again)
		}
	}
	if outcome, err = eu.Backend().Republish(ctx, api.RepublishRequest{Region: "eu-west", Log: orders.Stream()}, ignoreSteps); !errors.Is(err, api.ErrRefused) || len(outcome.Again) != 0 {
		t.Errorf("of the one with a foreign subject: %+v, %v", outcome.Again, err)
	}
	if n := w.lastOffset("eu-west", "ORDERS@eu-west"); n != 3 {
		t.Errorf("three entries are published again, the log ends at %d", n)
	}
	e, err := eu.Backend().Entry(ctx, "ORDERS@eu-west", 3)
	want := "NATS/1.0\r\nGeomq-Republished: ORDERS@us-east/1/1501\r\nNats-Msg-Id: ORDERS@us-east/1/1501\r\nb: 1\r\nA: x\r\na:y\r\nA: z\r\n\r\n"
	if err != nil || string(e.Header) != want || string(e.Body) != "a" || e.Subject != "orders.only" {
		t.Errorf("the entry is %s %q %q: %v", e.Subject, e.Header, e.Body, err)
	}
	left := 0
	for _, r := range w.ledger("eu-west") {
		if r.Again == nil {
			left++
		}
	}
	if left != 1 {
		t.Errorf("%d entries of the ledger are open", left)
	}
}

// Retention overtakes a stopped replica. It reports the gap, and continues once an operator accepts it.
func TestAcceptGap(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	w.holds("eu-west", "ORDERS@us-east", w.publish(js, 20))
	ctx := t.Context()
	w.refusesGap("eu-west", "no gap to accept", geo.Ranges{{First: 21, Last: 50}}) // not written yet
	w.refusesGap("eu-west", "no gap to accept", nil)
	w.stop("eu-west")
	w.publish(js, 80)
	wantOutcome(t, 50)(w.nodes["us-east"].Backend().Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Before: 51}, ignoreSteps))
	w.start("eu-west")
	w.await("eu-west")
	w.awaitLink("eu-west", func(l api.Link) bool {
		return l.State == api.LinkHalted && l.Missing.Len() == 30 && l.Missing.Covers(geo.Range{First: 21, Last: 50})
	})
	eu := w.nodes["eu-west"].Backend()
	w.refusesGap("eu-west", "has already reached offset 20", geo.Ranges{{First: 10, Last: 50}})
	w.refusesGap("eu-west", "us-east has entries of ORDERS@us-east at offsets 51…60", geo.Ranges{{First: 21, Last: 60}})
	w.refusesGap("eu-west", "has not been written yet", geo.Ranges{{First: 21, Last: 50}, {First: 101, Last: 120}})
	op := api.AcceptGapRequest{Log: orders.Stream(), Region: "eu-west"}
	dry := op
	dry.DryRun = true
	wantOutcome(t, 30)(eu.AcceptGap(ctx, dry, ignoreSteps))
	if l := w.log("eu-west"); len(l.Gaps) != 0 || l.Last != 20 {
		t.Fatalf("a dry run accepted %v", l.Gaps)
	}
	wantOutcome(t, 30)(eu.AcceptGap(ctx, op, ignoreSteps))
	w.holds("eu-west", "ORDERS@us-east", 100)
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(100)[50:])
}

// refusesGap checks that accepting the given ranges is refused with the reason.
func (w *deployment) refusesGap(region geo.Region, why string, ranges geo.Ranges) {
	w.t.Helper()
	_, err := w.nodes[region].Backend().AcceptGap(w.t.Context(), api.AcceptGapRequest{Log: orders.Stream(), Region: region, Ranges: ranges}, ignoreSteps)
	if !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), why) {
		w.t.Errorf("accepting %v: %v, want a refusal with %s", ranges, err, why)
	}
	if l := w.log(region); len(l.Gaps) > 0 {
		w.t.Errorf("%s has accepted %v", region, l.Gaps)
	}
}

// Entries vanish from an origin without a record. A gap that one replica accepts does not propagate to another.
func TestAcceptedGapDoesNotPropagate(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	js := w.client("us-east")
	w.publish(js, 20)
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		w.holds(region, "ORDERS@us-east", 20)
		w.stop(region)
	}
	w.publish(js, 80)
	ctx := t.Context()
	log, err := w.nodes["us-east"].Broker().Lookup(ctx, orders)
	if err != nil {
		t.Fatal(err)
	}
	if err := log.DeleteEntries(ctx, []geo.Offset{30, 31}); err != nil {
		t.Fatal(err)
	}
	haltedAtGap := func(l api.Link) bool {
		return l.State == api.LinkHalted && l.Applied <= 29 && l.Missing.Len() == 2 && l.Missing.Contains(30)
	}
	w.start("eu-west")
	w.await("eu-west")
	w.awaitLink("eu-west", haltedAtGap)
	outcome, err := w.nodes["eu-west"].Backend().AcceptGap(ctx, api.AcceptGapRequest{Log: orders.Stream(), Region: "eu-west"}, ignoreSteps)
	wantOutcome(t, 2)(outcome, err)
	if !strings.Contains(outcome.Text, "us-east cannot serve them; ap-south did not answer") {
		t.Errorf("it reports %q", outcome.Text)
	}
	w.holds("eu-west", "ORDERS@us-east", 100)
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(100, 30, 31))
	if l := w.log("eu-west"); !l.Gaps.Covers(geo.Range{First: 30, Last: 31}) {
		t.Errorf("the gaps are %v", l.Gaps)
	}

	w.start("ap-south")
	w.await("ap-south")
	w.awaitLink("ap-south", haltedAtGap)
	w.stop("us-east")
	w.awaitLink("ap-south", func(l api.Link) bool { return l.From == "eu-west" && haltedAtGap(l) })
}

// Two regions are asked to rebuild their replicas from each other. At most one does, and no entry is lost.
func TestMutualRepairsLoseNothing(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	w.publish(w.client("us-east"), 900)
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		w.holds(region, "ORDERS@us-east", 900)
	}
	w.stop("us-east")
	ctx := t.Context()
	from := map[geo.Region]geo.Region{"eu-west": "ap-south", "ap-south": "eu-west"}
	var mu sync.Mutex
	done := map[geo.Region]error{}
	var group sync.WaitGroup
	for region, from := range from {
		group.Go(func() {
			_, err := w.nodes[region].Backend().Repair(ctx, api.RepairRequest{Log: orders.Stream(), Region: region, From: from}, ignoreSteps)
			mu.Lock()
			defer mu.Unlock()
			done[region] = err
		})
	}
	group.Wait()
	made := 0
	for region, err := range done {
		switch {
		case err == nil:
			made++
		case !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "itself recovering or rebuilding"):
			t.Errorf("%s: %v", region, err)
		}
	}
	if made > 1 {
		t.Error("both were rebuilt from each other")
	}
	w.wantOffsets(w.awaitEqual("eu-west", "ap-south"), upTo(900))
	w.start("us-east")
	w.await("us-east")
	w.wantOffsets(w.awaitEqual("us-east", "eu-west")[:900], upTo(900))
}

// Without the origin, a repair uses a complete holder. If there is none, the operator must name a source.
func TestRepairWhileOriginIsDown(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	w.publish(w.client("us-east"), 900)
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		w.holds(region, "ORDERS@us-east", 900)
	}
	w.setFree("ap-south", 8) // pauses its links
	w.awaitLink("ap-south", func(l api.Link) bool { return l.State == api.LinkWaiting })
	w.forgeConflict("eu-west")
	w.stop("us-east")
	eu, ctx := w.nodes["eu-west"].Backend(), t.Context()
	op := api.RepairRequest{Log: orders.Stream(), Region: "eu-west", DryRun: true}
	outcome, err := eu.Repair(ctx, op, ignoreSteps)
	wantOutcome(t, 1)(outcome, err)
	if !strings.Contains(outcome.Text, "from ap-south: 899 entries are the same there, 1 that only") {
		t.Errorf("it reports %q", outcome.Text)
	}
	w.forgeConflict("eu-west", entry.Entry{Subject: []byte("orders.only"), Body: []byte("a")})
	if _, err = eu.Repair(ctx, op, ignoreSteps); !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "--from to name one of ap-south (offsets 1…900)") {
		t.Errorf("no other holder has offset 901: %v", err)
	}
	op.From, op.DryRun = "ap-south", false
	wantOutcome(t, 2)(eu.Repair(ctx, op, ignoreSteps))
	w.wantOffsets(w.awaitEqual("eu-west", "ap-south"), upTo(900))
	w.stop("ap-south")
	op.From = ""
	if _, err = eu.Repair(ctx, op, ignoreSteps); !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "no other region serves") {
		t.Errorf("no holder is left: %v", err)
	}
}

// Unreadable entries are counted separately from those that move to the ledger.
func TestRepairCountsUnreadableEntries(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publish(w.client("us-east"), 900)
	w.holds("eu-west", "ORDERS@us-east", 900)
	w.forgeConflict("eu-west")
	const unreadable = "701" // an entry after the conflict is not repaired
	w.damage(orders, one(701), "eu-west")
	eu, ctx := w.nodes["eu-west"].Backend(), t.Context()
	op := api.RepairRequest{Log: orders.Stream(), Region: "eu-west", DryRun: true}
	for _, op.DryRun = range []bool{true, false} {
		outcome, err := eu.Repair(ctx, op, ignoreSteps)
		wantOutcome(t, 1)(outcome, err)
		if !strings.Contains(outcome.Text, "898 entries are the same there, 1 that only") || !strings.Contains(outcome.Text, "1 can't be read here: offsets "+unreadable) {
			t.Errorf("it reports %q", outcome.Text)
		}
	}
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(900))
}
