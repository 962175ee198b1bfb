package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// image stops a region, copies its data directory and restarts it.
func (w *deployment) image(region geo.Region) (image string) {
	w.t.Helper()
	w.stop(region)
	image = w.cfgs[region].Data + "-old"
	if err := os.CopyFS(image, os.DirFS(w.cfgs[region].Data)); err != nil {
		w.t.Fatal(err)
	}
	w.start(region)
	w.await(region)
	return image
}

func (w *deployment) delete(offsets ...geo.Range) (api.Outcome, error) {
	return w.nodes["us-east"].Backend().Delete(w.t.Context(), api.DeleteRequest{Log: orders.Stream(), Offsets: offsets}, ignoreSteps)
}

func (w *deployment) awaitDeletions(region geo.Region, deletions uint64) {
	w.t.Helper()
	testkit.Await(w.t, time.Minute, func(context.Context) error {
		if l := w.log(region); l.Deletions != deletions {
			return fmt.Errorf("%s reports %d deletions, not %d; links: %+v", region, l.Deletions, deletions, w.nodes[region].Links())
		}
		return nil
	})
}

// awaitStreaming waits until a region's link is streaming. Creating the holes of a new epoch takes a while.
func (w *deployment) awaitStreaming(region geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, time.Minute, func(context.Context) error {
		for _, l := range w.nodes[region].Links() {
			if l.Log == "ORDERS" && l.Origin == "us-east" && streaming(l) {
				return nil
			}
		}
		return fmt.Errorf("the links are %+v", w.nodes[region].Links())
	})
}

func one(o geo.Offset) geo.Range { return geo.Range{First: o, Last: o} }

// An origin is restored from an image that predates a deletion but has the same last offset. The deleted entries stay
// deleted, and the next deletion gets a new number.
func TestRestoredOriginRecoversDeletions(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, longOpenWait(t), "us-east", "eu-west", "ap-south")
	w.publish(w.client("us-east"), 100)
	wantOutcome(t, 1)(w.delete(one(3)))
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		w.holds(region, "ORDERS@us-east", 100)
		w.awaitDeletions(region, 1)
	}
	w.stop("us-east")
	stored := logstore.Dir(w.cfgs["us-east"].Data)
	if err := os.CopyFS(stored+"-old", os.DirFS(stored)); err != nil {
		t.Fatal(err)
	}
	w.start("us-east")
	w.await("us-east")
	wantOutcome(t, 2)(w.delete(one(7), one(100)))
	wantOutcome(t, 1)(w.delete(one(50)))
	w.awaitDeletions("eu-west", 3)
	w.stop("ap-south") // it may know of more deletions
	w.stop("us-east")
	// The shutdown marker does not reveal the restore, as with an image of the whole device.
	if err := errors.Join(os.RemoveAll(stored), os.Rename(stored+"-old", stored)); err != nil {
		t.Fatal(err)
	}
	w.cfgs["us-east"].Broker.OpenWait = 3 * time.Second
	w.start("us-east")
	w.await("us-east")
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(99, 3, 7, 50))
	if l := w.log("us-east"); len(l.Epochs) != 2 {
		t.Errorf("an older disk continues in epochs %s", l.Epochs)
	}
	w.awaitStreaming("eu-west")
	if _, err := w.delete(one(60)); !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "ap-south") {
		t.Errorf("ap-south may know of other deletions: %v", err)
	}
	w.start("ap-south")
	w.await("ap-south")
	testkit.Await(t, time.Minute, func(context.Context) error {
		_, err := w.delete(one(60))
		return err
	})
	w.awaitDeletions("us-east", 4)
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		w.wantOffsets(w.awaitEqual("us-east", region), upTo(99, 3, 7, 50, 60))
		w.awaitStreaming(region)
		w.awaitDeletions(region, 4)
	}
}

// The origin opens without an unreachable region, and learns of a deletion from it when it returns. No link halts.
func TestOriginLearnsDeletionFromReturningRegion(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, longOpenWait(t), "us-east", "eu-west")
	w.publish(w.client("us-east"), 20)
	w.holds("eu-west", "ORDERS@us-east", 20)
	old := w.image("us-east")
	wantOutcome(t, 1)(w.delete(one(7)))
	w.awaitDeletions("eu-west", 1)
	w.stop("eu-west")
	w.stop("us-east")
	w.cfgs["us-east"].Data = old
	w.cfgs["us-east"].Broker.OpenWait = time.Second
	w.start("us-east")
	w.await("us-east")
	if _, err := w.delete(one(9)); !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "eu-west") {
		t.Errorf("eu-west may know of other deletions: %v", err)
	}
	// The unconfirmed state survives a clean restart.
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	if _, err := w.delete(one(9)); !errors.Is(err, api.ErrRefused) {
		t.Errorf("after a restart: %v", err)
	}
	w.start("eu-west")
	w.await("eu-west")
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(20, 7))
	testkit.Await(t, time.Minute, func(context.Context) error {
		_, err := w.delete(one(9))
		return err
	})
	w.awaitDeletions("eu-west", 2)
	w.awaitStreaming("eu-west")
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(20, 7, 9))
	// Control records that only eu-west had do not go to the ledger.
	w.holds("eu-west", "GEOMQ@us-east", w.lastOffset("us-east", "GEOMQ@us-east"))
	if found := w.ledger("eu-west"); len(found) > 0 {
		t.Errorf("the ledger has %v", found)
	}
}

// A region's deletion record does not match the origin's entry. The conflict is reported and the link halts. Neither
// side is modified until an operator repairs the replica.
func TestConflictingDeletionsHaltLink(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, longOpenWait(t), "us-east", "eu-west")
	w.publish(w.client("us-east"), 20)
	w.holds("eu-west", "ORDERS@us-east", 20)
	w.stop("us-east")
	other := geo.Deletion{Number: 1, Offsets: []geo.Offset{3}, Digests: [][16]byte{{1}}, At: 1}
	if err := w.nodes["eu-west"].RecordDeletion(t.Context(), orders, other); err != nil {
		t.Fatal(err)
	}
	w.start("us-east")
	w.await("us-east")
	w.awaitEvent("us-east", "us-east", "us-east and eu-west do not agree on what was deleted of ORDERS@us-east")
	w.awaitLink("eu-west", func(l api.Link) bool { return l.State == api.LinkHalted && l.Cause == "ahead" })
	wantOutcome(t, 1)(w.delete(one(7)))
	w.awaitLink("eu-west", func(l api.Link) bool { return l.State == api.LinkHalted && l.Cause == "conflict" })
	if here, there := len(w.held("us-east")), len(w.held("eu-west")); here != 19 || there != 20 {
		t.Errorf("us-east holds %d entries, eu-west %d", here, there)
	}
	_, err := w.nodes["eu-west"].Backend().Repair(t.Context(), api.RepairRequest{Log: orders.Stream(), Region: "eu-west"}, ignoreSteps)
	if err != nil {
		t.Fatal(err)
	}
	w.wantOffsets(w.awaitEqual("us-east", "eu-west"), upTo(20, 7))
	w.awaitStreaming("eu-west")
	w.awaitDeletions("eu-west", 1)
}
