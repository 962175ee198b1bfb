package node_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// pause pauses the links from us-east into a region for an hour.
func (w *deployment) pause(region geo.Region) {
	w.t.Helper()
	w.awaitLinkStarted(region, orders)
	op := api.PauseLinksRequest{From: "us-east", To: region, Seconds: 3600, Anyway: true}
	wantOutcome(w.t, 0)(w.nodes[region].Backend().PauseLinks(w.t.Context(), op, ignoreSteps))
	w.awaitLink(region, func(l api.Link) bool { return l.Cause == api.LinkPaused })
	w.awaitLinkStopped(region)
}

// awaitLinkStarted waits until the link of a log into a region has run. A node may be ready before its links start, and a link
// that has never run does not count as stopped.
func (w *deployment) awaitLinkStarted(region geo.Region, id geo.CommitLog) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		if w.nodes[region].LinkConnecting(id) {
			return fmt.Errorf("the link of %s into %s has not started", id, region)
		}
		return nil
	})
}

// awaitLinkStopped waits until the link of us-east's log into a region has ended its session.
func (w *deployment) awaitLinkStopped(region geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		if !w.nodes[region].LinkStopped(orders) {
			return fmt.Errorf("the link into %s is still running", region)
		}
		return nil
	})
}

// resume ends the pauses of the links from us-east into a region.
func (w *deployment) resume(region geo.Region) {
	w.t.Helper()
	op := api.PauseLinksRequest{From: "us-east", To: region}
	wantOutcome(w.t, 0)(w.nodes[region].Backend().PauseLinks(w.t.Context(), op, ignoreSteps))
}

// purge purges us-east's log, and checks how many entries that removes.
func (w *deployment) purge(op api.PurgeRequest, entries uint64) {
	w.t.Helper()
	op.Log = orders.Stream()
	wantOutcome(w.t, entries)(w.nodes["us-east"].Backend().Purge(w.t.Context(), op, ignoreSteps))
}

// awaitOffsets waits until a region's copy of us-east's log has entries at exactly these offsets.
func (w *deployment) awaitOffsets(region geo.Region, want ...geo.Offset) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		held, err := w.nodes[region].Held(ctx, orders)
		if err != nil {
			return err
		}
		var got []geo.Offset
		for i := range held {
			got = append(got, held[i].Offset)
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("%s holds the offsets %v, want %v", region, got, want)
		}
		return nil
	})
}

// Every kind of deletion reaches a replica and its merged view while the link is stopped, and no new entry does.
func TestDeletionsPassStoppedLink(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].View = true }, "us-east", "eu-west")
	js := w.client("us-east")
	w.holds("eu-west", orders.Stream(), w.publish(js, 7))
	w.awaitViewCount([]geo.Region{"eu-west"}, "orders.>", 7)
	w.pause("eu-west")
	w.publish(js, 7)

	// The replica has only the first of the offsets 4 and 11.
	w.purge(api.PurgeRequest{Subject: "orders.created.3"}, 2)
	w.awaitOffsets("eu-west", 1, 2, 3, 5, 6, 7)
	w.awaitViewCount([]geo.Region{"eu-west"}, "orders.>", 6)

	w.stop("eu-west")
	wantOutcome(t, 1)(w.delete(one(14)))
	wantOutcome(t, 1)(w.delete(one(7)))
	w.purge(api.PurgeRequest{Before: 2}, 1)
	w.stop("us-east") // a starting node's link may run until the node has read the pause from its control log
	w.start("eu-west")
	w.await("eu-west")
	w.awaitLink("eu-west", func(l api.Link) bool { return l.Cause == api.LinkPaused })
	w.start("us-east")
	w.await("us-east")
	js = w.client("us-east")
	w.awaitOffsets("eu-west", 2, 3, 5, 6)
	w.awaitViewCount([]geo.Region{"eu-west"}, "orders.>", 4)

	w.resume("eu-west")
	w.awaitOffsets("eu-west", 2, 3, 5, 6, 8, 9, 10, 12, 13)

	w.setFree("eu-west", 8)
	w.awaitLinkStopped("eu-west")
	w.publish(js, 1)
	wantOutcome(t, 1)(w.delete(one(9)))
	w.purge(api.PurgeRequest{Before: 6}, 3)
	w.awaitOffsets("eu-west", 6, 8, 10, 12, 13)

	w.purge(api.PurgeRequest{Keep: new(uint64)}, 6)
	w.awaitOffsets("eu-west")
}

// While the origin is down, a paused replica gets its deletions from another region.
func TestDeletionsPassPauseFromRelay(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	w.holds("eu-west", orders.Stream(), w.publish(w.client("us-east"), 3))
	w.holds("ap-south", orders.Stream(), 3)
	w.pause("eu-west")
	w.stop("eu-west")
	wantOutcome(t, 1)(w.delete(one(2)))
	w.awaitDeletions("ap-south", 1)
	w.stop("us-east")
	w.start("eu-west")
	w.await("eu-west")
	w.awaitOffsets("eu-west", 1, 3)
}

// A link that retention has overtaken is halted, but its replica still serves consumers, so deletions must reach it.
func TestDeletionsPassHaltedLink(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	w.holds("eu-west", orders.Stream(), w.publish(js, 3))
	w.stop("eu-west")
	w.publish(js, 3)
	wantOutcome(t, 1)(w.delete(one(2)))
	w.purge(api.PurgeRequest{Before: 6}, 4)
	w.start("eu-west")
	w.await("eu-west")
	w.awaitLink("eu-west", func(l api.Link) bool { return l.State == api.LinkHalted })
	w.awaitOffsets("eu-west", 1, 3)
}

// A paused replica may record the deletion of offsets far beyond its end. An origin that loses its disk must not use
// these offsets again, because replicas would drop the new entries as deleted.
func TestNewEpochStartsAfterDeletedOffsets(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, longOpenWait(t), "us-east", "eu-west")
	js := w.client("us-east")
	w.holds("eu-west", orders.Stream(), w.publish(js, 3))
	w.pause("eu-west")
	w.stop("us-east")
	w.crashed("us-east", true) // the new epoch skips offsets, which saves publishing as many messages
	w.start("us-east")
	w.await("us-east")
	deleted := geo.Offset(w.publish(w.client("us-east"), 1))
	wantOutcome(t, 1)(w.delete(one(deleted)))
	w.awaitDeletions("eu-west", 1)

	w.stop("us-east")
	if err := os.RemoveAll(w.cfgs["us-east"].Data); err != nil {
		t.Fatal(err)
	}
	w.start("us-east")
	w.await("us-east")
	next := geo.Offset(w.publish(w.client("us-east"), 1))
	if next <= deleted {
		t.Fatalf("the log continues at offset %d, but offset %d was deleted", next, deleted)
	}
	w.resume("eu-west")
	w.awaitOffsets("eu-west", 1, 2, 3, next)
}

// A deletion does not wait for the backlog of a rate-limited link, which would take five minutes here.
func TestDeletionsPassRateLimitedBacklog(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	w.holds("eu-west", orders.Stream(), w.publish(js, 3))
	limit := api.SetLinksRequest{From: "us-east", To: "eu-west", Anyway: true, LinkSettings: api.LinkSettings{MaxRate: 10_000}}
	wantOutcome(t, 0)(w.nodes["eu-west"].Backend().SetLinks(t.Context(), limit, ignoreSteps))
	w.awaitLink("eu-west", func(l api.Link) bool { return l.MaxRate > 0 && streaming(l) })
	noise := make([]byte, 16<<10)
	for range 200 {
		rand.Read(noise)
		if _, err := js.Publish(t.Context(), "orders.noise", noise); err != nil {
			t.Fatal(err)
		}
	}
	wantOutcome(t, 1)(w.delete(one(2)))
	w.awaitDeletions("eu-west", 1)
	if last := w.log("eu-west").Last; last > 100 {
		t.Errorf("the deletion arrived only after offset %d", last)
	}
}
