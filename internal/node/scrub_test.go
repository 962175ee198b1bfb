package node_test

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// flip flips a bit in one entry of a region's replica of us-east's log, and keeps the original seals.
func (w *deployment) flip(region geo.Region, offset geo.Offset) {
	w.t.Helper()
	ctx := w.t.Context()
	err := w.nodes[region].WithLinkPaused(ctx, orders, func() error {
		log, err := w.nodes[region].Broker().Lookup(ctx, orders)
		if err != nil {
			return err
		}
		seals, err := log.Seals(ctx, 0, 100)
		if err != nil {
			return err
		}
		held := w.held(region)
		held[offset-1].Body[0] ^= 1
		log = w.replace(region, orders, held)
		for _, seal := range seals {
			if err := log.PutSeal(ctx, seal); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

func wholeLogs(c *configs.Config) { c.Broker.RebuildWholeLogs = true }

// fillAndSeal publishes two sealed blocks in us-east, and waits until eu-west has them.
func (w *deployment) fillAndSeal() {
	w.t.Helper()
	w.publish(w.client("us-east"), 2100)
	w.holds("eu-west", "ORDERS@us-east", 2100)
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		if l := w.log("eu-west"); l.SealedTo != 2048 {
			return fmt.Errorf("it is sealed to %d", l.SealedTo)
		}
		return nil
	})
}

// An entry that has a valid checksum but does not match its seal is replaced.
func TestScrubReplacesCorruptEntry(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.fillAndSeal()
	w.flip("eu-west", 700)
	w.awaitEvent("eu-west", "eu-west", "1 entry of ORDERS@us-east did not match")
	if !reflect.DeepEqual(w.held("eu-west"), w.held("us-east")) {
		t.Error("the replica differs from the origin")
	}
}

// With broker.rebuild_whole_logs, the scrubber reports a corrupt block. Another holder's copy is served in its place, and a
// repair removes the corruption.
func TestScrubDetectsCorruptBlock(t *testing.T) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store has patches")
	}
	t.Parallel()
	w := newDeployment(t, wholeLogs, "us-east", "eu-west", "ap-south")
	w.setFree("ap-south", 8) // pauses its links
	w.fillAndSeal()
	right := w.held("us-east")
	w.flip("eu-west", 700)
	damaged := func(of int) func(context.Context) error {
		return func(context.Context) error {
			l := w.log("eu-west")
			if l.Scrub == nil || l.Damaged.Len() != uint64(of) {
				return fmt.Errorf("%v is damaged, the scrubber has found %+v", l.Damaged, l.Scrub)
			}
			return nil
		}
	}
	testkit.Await(t, startTimeout, damaged(1024))
	w.awaitEvent("eu-west", "eu-west", "the entries of us-east are served in its place")
	if stored := w.held("eu-west"); reflect.DeepEqual(stored, right) {
		t.Fatal("the stream itself is not damaged")
	}
	w.stop("us-east")
	w.setFree("ap-south", 50)
	w.holds("ap-south", "ORDERS@us-east", 2100)
	if got := w.held("ap-south"); !reflect.DeepEqual(got, right) {
		t.Error("the corrupt block was replicated")
	}

	op := api.RepairRequest{Log: orders.Stream(), Region: "eu-west", From: "ap-south"}
	wantOutcome(t, 1)(w.nodes["eu-west"].Backend().Repair(t.Context(), op, ignoreSteps))
	w.holds("eu-west", "ORDERS@us-east", 2100)
	testkit.Await(t, startTimeout, damaged(0))
	if got := w.held("eu-west"); !reflect.DeepEqual(got, right) {
		t.Error("the rebuilt replica differs from the origin")
	}
	if !slices.ContainsFunc(w.ledger("eu-west"), func(r api.LedgerRecord) bool { return strings.HasSuffix(r.ID, "/1/700") }) {
		t.Error("the entries that only eu-west had are not in its ledger")
	}
}
