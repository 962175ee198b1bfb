package node_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/testkit"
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
	}
	return w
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
	w.awaitEvent("eu-west", "eu-west", "could not be restored: no other holder has them")
	w.holds("eu-west", "ORDERS@us-east", w.publish(w.client("us-east"), 10))
	if n := len(w.held("eu-west")); n != 909 || w.repaired("eu-west") {
		t.Errorf("the replica was rebuilt needlessly, and has %d entries", n)
	}
}
