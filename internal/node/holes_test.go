package node_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// hole removes entries from a region's replica of us-east's log without a deletion record. It then stops the region,
// simulating a power cut or a process crash.
func (w *deployment) hole(region geo.Region, powerCut bool, offsets ...geo.Range) {
	w.t.Helper()
	log, err := w.nodes[region].Broker().Lookup(w.t.Context(), orders)
	if err != nil {
		w.t.Fatal(err)
	}
	var all []geo.Offset
	for _, r := range offsets {
		for o := r.First; o <= r.Last; o++ {
			all = append(all, o)
		}
	}
	if err := log.DeleteEntries(w.t.Context(), all); err != nil {
		w.t.Fatal(err)
	}
	w.stop(region)
	w.crashed(region, powerCut)
}

// crashed marks a stopped region as having crashed. With powerCut, it also marks its replica of us-east's log as
// unclean. Its own logs stay clean, because new epochs are slow.
func (w *deployment) crashed(region geo.Region, powerCut bool) {
	w.t.Helper()
	mark, err := checkpoint.Open(w.cfgs[region].Data)
	if err == nil {
		err = mark.MarkRunning()
	}
	if err == nil && powerCut {
		err = mark.MarkUnclean(orders.Stream(), "the host was started anew, as after a power cut")
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// awaitProblem waits until the problem of a region's replica contains text, or is empty if text is.
func (w *deployment) awaitProblem(region geo.Region, text string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		if got := w.log(region).Problem; text == "" && got != "" || !strings.Contains(got, text) {
			return fmt.Errorf("%s reports %q, not %q; links: %+v", region, got, text, w.nodes[region].Links())
		}
		return nil
	})
}

// repaired reports whether a region has recorded a rebuild of its replica.
func (w *deployment) repaired(region geo.Region) bool {
	found, _ := w.events(region, region, nil)
	for _, e := range found {
		if strings.Contains(e.Text, "rebuilt") {
			return true
		}
	}
	return false
}

func (w *deployment) up(region geo.Region) {
	w.t.Helper()
	w.start(region)
	w.await(region)
}

// newFilled starts three regions that hold 900 entries of us-east's log.
func newFilled(t *testing.T, options ...func(*configs.Config)) *deployment {
	var gossip []string // each region joins all earlier ones, so that any may be down
	w := newDeployment(t, func(c *configs.Config) {
		gossip = append(gossip, c.Listen.Gossip)
		c.Broker.OpenWait = time.Second
		c.Gossip.Join = slices.Clone(gossip)
		for _, option := range options {
			option(c)
		}
	}, "us-east", "eu-west", "ap-south")
	w.publish(w.client("us-east"), 900)
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		w.holds(region, "ORDERS@us-east", 900)
		w.awaitChecked(region)
	}
	return w
}

// awaitChecked waits until a region's replica is recorded as checked.
func (w *deployment) awaitChecked(region geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		if safe, why := w.nodes[region].TailSafe(orders); !safe {
			return fmt.Errorf("the replica in %s is in doubt: %s", region, why)
		}
		return nil
	})
}

// With broker.rebuild_whole_logs, a replica with a hole is rebuilt automatically, but only if a power cut can explain the hole.
func TestReplicaWithHoleIsRebuilt(t *testing.T) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store rebuilds a replica because of a hole")
	}
	parallel.RunInShort(t)
	t.Parallel()
	w := newFilled(t, wholeLogs)
	js := w.client("us-east")

	w.hole("eu-west", true, geo.Range{First: 300, Last: 420}, one(500))
	w.publish(js, 10)
	w.up("eu-west")
	w.awaitEvent("eu-west", "eu-west", "was missing offsets 300…420, 500 for no recorded reason (the host was started anew, as after a power cut)")
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(910))
	w.awaitChecked("eu-west")
	w.awaitProblem("eu-west", "")
	if n := len(w.ledger("eu-west")); n > 0 {
		t.Errorf("nothing was lost, the ledger has %d", n)
	}
	w.awaitLink("eu-west", streaming)

	// A process crash loses no data, so this hole has another cause and is not repaired.
	w.hole("ap-south", false, geo.Range{First: 300, Last: 420})
	w.up("ap-south")
	w.publish(js, 10)
	w.holds("ap-south", "ORDERS@us-east", 920)
	if n := len(w.held("ap-south")); n != 920-121 || w.repaired("ap-south") {
		t.Errorf("the replica was rebuilt without a power cut, and has %d entries", n)
	}
}

// A replica is rebuilt from another complete replica, but not from one that has its own hole and is recovering at the
// same time.
func TestHoleRepairWhileOriginIsDown(t *testing.T) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store rebuilds a replica because of a hole")
	}
	t.Parallel()
	w := newFilled(t, wholeLogs)
	w.stop("us-east")
	w.hole("eu-west", true, geo.Range{First: 300, Last: 420})
	w.up("eu-west")
	w.wantOffsets(w.awaitEqual("ap-south", "eu-west"), upTo(900))
	w.awaitEvent("eu-west", "eu-west", "rebuilt from ap-south")
	w.awaitChecked("eu-west")

	w.hole("eu-west", true, geo.Range{First: 300, Last: 420})
	w.hole("ap-south", true, geo.Range{First: 600, Last: 620})
	w.start("eu-west")
	w.up("ap-south")
	w.await("eu-west")
	w.awaitProblem("eu-west", "ap-south does not have the local entries at offsets 600…620")
	w.awaitProblem("ap-south", "eu-west does not have the local entries at offsets 300…420")
	if here, there := len(w.held("eu-west")), len(w.held("ap-south")); here != 900-121 || there != 900-21 {
		t.Fatalf("eu-west holds %d entries and ap-south %d", here, there)
	}
	w.up("us-east")
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		w.wantOffsets(w.awaitEqual("us-east", region)[:900], upTo(900))
		w.awaitChecked(region)
		w.awaitProblem(region, "")
	}
}

// Without another region, nothing is removed and the status explains the wait. The replica is rebuilt when a region
// returns, even after a crash that lost its metadata.
func TestHoleRepairWaitsForAnotherRegion(t *testing.T) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store rebuilds a replica because of a hole")
	}
	t.Parallel()
	w := newFilled(t, wholeLogs)
	testkit.Await(t, startTimeout, func(context.Context) error { // a new log queries all regions first
		_, err := w.delete(one(7), one(100))
		return err
	})
	w.awaitDeletions("eu-west", 1)
	w.awaitDeletions("ap-south", 1)
	w.stop("us-east")
	w.stop("ap-south")
	w.hole("eu-west", true, geo.Range{First: 300, Last: 420})
	w.up("eu-west")
	w.awaitProblem("eu-west", "is missing offsets 300…420")
	w.awaitProblem("eu-west", "it will be rebuilt as soon as another region is usable")
	w.awaitLink("eu-west", func(l api.Link) bool {
		return l.State == api.LinkWaiting && strings.Contains(l.Reason, "is missing offsets")
	})
	if n := len(w.held("eu-west")); n != 898-121 {
		t.Fatalf("of 777 entries %d are left", n)
	}
	if err := w.nodes["eu-west"].Forget(t.Context(), orders); err != nil {
		t.Fatal(err)
	}
	w.stop("eu-west")
	w.crashed("eu-west", false) // the unclean state of the previous start persists
	w.up("eu-west")
	w.awaitProblem("eu-west", "is missing offsets 7, 100, 300…420")
	w.up("ap-south")
	w.wantOffsets(w.awaitEqual("ap-south", "eu-west"), upTo(900, 7, 100))
	w.awaitEvent("eu-west", "eu-west", "was missing offsets 300…420 for")
	w.awaitChecked("eu-west")
	w.awaitProblem("eu-west", "")
	w.up("us-east")
	w.awaitStreaming("eu-west")
	w.awaitDeletions("eu-west", 1)
}

// A power cut between a deletion and its record leaves an unexplained hole. The source's deletion record explains it,
// so no rebuild is needed.
func TestDeletionExplainsHole(t *testing.T) {
	t.Parallel()
	w := newFilled(t)
	testkit.Await(t, startTimeout, func(context.Context) error { // a new log queries all regions first
		_, err := w.delete(one(7))
		return err
	})
	w.awaitDeletions("eu-west", 1)
	w.hole("eu-west", true, one(300), one(301))
	wantOutcome(t, 2)(w.delete(one(300), one(301)))
	w.up("eu-west")
	w.awaitDeletions("eu-west", 2)
	w.awaitChecked("eu-west")
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(900, 7, 300, 301))
	if w.repaired("eu-west") {
		t.Error("the replica was rebuilt for a deletion")
	}
}

// A rebuild cannot fill a hole that all holders have. The replica continues and reports it.
func TestHoleInAllHoldersIsKept(t *testing.T) {
	t.Parallel()
	w := newFilled(t)
	for _, region := range []geo.Region{"us-east", "ap-south"} {
		log, err := w.nodes[region].Broker().Lookup(t.Context(), orders)
		if err == nil {
			err = log.DeleteEntries(t.Context(), []geo.Offset{300})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	w.hole("eu-west", true, one(300))
	w.up("eu-west")
	if broker.UsesEngine {
		w.awaitEvent("eu-west", "eu-west", "could not be restored: no other holder has them")
	} else {
		w.awaitProblem("eu-west", "us-east: the replica is left as it is, because that region is missing them too")
	}
	w.holds("eu-west", "ORDERS@us-east", w.publish(w.client("us-east"), 10))
	if n := len(w.held("eu-west")); n != 909 || w.repaired("eu-west") {
		t.Errorf("the replica was rebuilt needlessly, and has %d entries", n)
	}
}

// The replica also has an entry that conflicts with its origin. An operator must decide, so nothing is removed and the
// conflict is reported.
func TestConflictPreventsHoleRepair(t *testing.T) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store rebuilds a replica because of a hole")
	}
	t.Parallel()
	w := newFilled(t, wholeLogs)
	w.forgeConflict("eu-west")
	w.hole("eu-west", true, one(300))
	w.up("eu-west")
	w.awaitProblem("eu-west", "us-east does not have the local entries at offsets 700")
	if n := len(w.held("eu-west")); n != 899 || w.repaired("eu-west") {
		t.Errorf("the replica was rebuilt, and has %d entries", n)
	}
}

// An empty oldest block looks like a trimmed prefix. The origin knows whether the log was trimmed.
func TestLostPrefixIsRepaired(t *testing.T) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store takes lost oldest entries for trimmed ones")
	}
	t.Parallel()
	w := newFilled(t)
	ctx := t.Context()
	wantOutcome(t, 50)(w.nodes["us-east"].Backend().Purge(ctx, api.PurgeRequest{Log: orders.Stream(), Before: 51}, ignoreSteps))
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		testkit.Await(t, startTimeout, func(context.Context) error {
			if first := w.log(region).First; first != 51 {
				return fmt.Errorf("%s begins at %d", region, first)
			}
			return nil
		})
	}
	w.stop("us-east")
	w.hole("eu-west", true, geo.Range{First: 51, Last: 200})
	w.stop("ap-south")
	w.crashed("ap-south", true)
	w.start("ap-south")
	w.up("eu-west")
	w.await("ap-south")
	w.awaitLink("eu-west", func(l api.Link) bool { return l.From == "ap-south" && streaming(l) })
	if n := len(w.held("eu-west")); n != 700 {
		t.Fatalf("eu-west holds %d entries", n)
	}
	w.up("us-east")
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(900)[50:])
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		w.awaitChecked(region)
		w.awaitProblem(region, "")
	}
	w.awaitEvent("eu-west", "eu-west", "are restored from us-east: offsets 51…200")
	if w.repaired("ap-south") {
		t.Error("ap-south was rebuilt although it is complete")
	}
}
