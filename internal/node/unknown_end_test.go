package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

func TestEmptyOriginWaitsForAnOperator(t *testing.T) {
	parallel.Long(t)
	checkEmptyOrigin(t, newDeployment(t, longOpenWait(t), "us-east", "eu-west"), "us-east")
}

func TestEmptyClusterWaitsForAnOperator(t *testing.T) {
	parallel.Long(t)
	w, brokers := newCluster(t, longOpenWait(t))
	checkEmptyOrigin(t, w, brokers...)
}

// checkEmptyOrigin starts the nodes of us-east on empty disks while eu-west, which has its log, is down.
func checkEmptyOrigin(t *testing.T, w *deployment, nodes ...geo.Region) {
	used := w.publish(w.client(nodes[0]), 100)
	w.holds("eu-west", orders.Stream(), used)
	open := api.OpenRegionRequest{Region: "us-east"}
	if _, err := w.execute(nodes[0], open); !errors.Is(err, api.ErrRefused) {
		t.Errorf("no log waits, but the operation returns %v", err)
	}
	w.stop("eu-west")
	for _, name := range nodes {
		w.wipe(name)
		w.cfgs[name].Broker.OpenWait = 0
		w.cfgs[name].Gossip.Join = []string{w.cfgs["eu-west"].Listen.Gossip, w.cfgs[nodes[0]].Listen.Gossip}
	}
	w.start(nodes...)
	w.awaitRecovering(nodes...)
	testkit.Await(t, startTimeout, func(context.Context) error {
		plan, err := w.execute(nodes[0], api.OpenRegionRequest{Region: "us-east", DryRun: true})
		if err == nil && !(strings.Contains(plan.Text, orders.Stream()) && strings.Contains(plan.Text, "GEOMQ@us-east")) {
			return fmt.Errorf("the plan is %q", plan.Text)
		}
		return err
	})
	w.awaitRejected(w.client(nodes[0]))
	w.openRegion(nodes[0])
	next := w.awaitAccepted(w.client(nodes[0]))
	if next < 17_000_000_000 {
		t.Fatalf("the log continues at offset %d", next)
	}
	w.acceptLosses(nodes[0], orders.Stream())
	w.start("eu-west")
	w.await("eu-west")
	w.holds("eu-west", orders.Stream(), next)
	if found := w.ledger("eu-west"); len(found) < int(used) {
		t.Errorf("the ledger has %d of the %d earlier messages", len(found), used)
	}
}

func TestNewLogOpensWithoutOtherRegions(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, func(c *configs.Config) { c.Broker.OpenWait = time.Hour }, "us-east", "eu-west")
	w.awaitCaughtUp("us-east")
	w.stop("eu-west")
	w.reload(func(c *configs.Config) {
		c.Logs = append(slices.Clone(c.Logs), configs.Log{Name: "BILLS", Topics: []geo.Topic{"bills.>"}})
	}, "us-east")
	js := w.client("us-east")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		ack, err := js.Publish(ctx, "bills.sent", nil)
		if err == nil && ack.Sequence != 1 {
			t.Errorf("the new log begins at offset %d", ack.Sequence)
		}
		return err
	})
}

// openRegion overrides the wait of a region on empty disks until the node is ready. A log waits again if its leader changes.
func (w *deployment) openRegion(node geo.Region) {
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		_, err := w.execute(node, api.OpenRegionRequest{Region: w.cfgs[node].Region})
		if err != nil && !errors.Is(err, api.ErrRefused) {
			return err
		}
		return w.nodes[node].Backend().Ready()
	})
}

// Only one of the cluster's brokers has the origin's heartbeats, and any may answer its query.
func TestClusterTellsARecoveringOriginItsLastHeartbeat(t *testing.T) {
	parallel.Long(t)
	w, brokers := newCluster(t)
	west := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"}
	w.awaitCopies(brokers[0], west, len(brokers)) // a new shard then changes its leader, and the heartbeats do not move with it
	for _, leader := range brokers {
		w.moveLead(west, leader)
		used := w.publish(w.client("eu-west"), 10)
		w.holds(brokers[0], west.Stream(), used)
		testkit.Await(t, startTimeout, func(context.Context) error {
			hasHeartbeat := func(l api.Link) bool {
				return l.Log == west.Log && l.Origin == west.Origin && !l.LastHeartbeat.IsZero()
			}
			if !slices.ContainsFunc(w.nodes[leader].Links(), hasHeartbeat) {
				return errors.New("the leader's link has no heartbeat yet")
			}
			return nil
		})
		w.wipe("eu-west")
		w.start("eu-west")
		w.await("eu-west")
		if gap := w.awaitAccepted(w.client("eu-west")) - used; gap >= 1_000_000_000 {
			t.Fatalf("the log has skipped %d offsets, as if no time were known", gap)
		}
	}
}
