package node_test

import (
	"context"
	"fmt"
	"reflect"
	"testing"

	"geomq/geo"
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
