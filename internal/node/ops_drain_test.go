package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// If both drains succeeded, each region would fail over to the other and neither would accept publishes.
func TestMutualDrainRefusesOneRegion(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	closed := map[geo.Region]chan error{}
	for region, n := range w.nodes {
		done := make(chan error, 1)
		closed[region] = done
		go func() {
			_, err := n.Backend().DrainRegion(t.Context(), api.DrainRegionRequest{Region: region}, func(api.Step) {})
			done <- err
		}()
	}
	drained, yielded := geo.Region("eu-west"), geo.Region("us-east")
	errs := map[geo.Region]error{drained: <-closed[drained], yielded: <-closed[yielded]}
	if errs[drained] != nil { // it started later and was refused immediately
		drained, yielded = yielded, drained
	}
	t.Logf("%s: %v", yielded, errs[yielded])
	if errs[drained] != nil || !errors.Is(errs[yielded], api.ErrRefused) {
		t.Fatalf("%v", errs)
	}
	w.awaitState(drained, states.Drained, yielded)
	w.awaitState(yielded, states.Up, yielded)
	testkit.Await(t, startTimeout, func(context.Context) error { return w.tryPublish(yielded) }) // its logs open again
}

// Two regions are drained, and the third, which serves all of them, fails.
func TestDrainedRegionReopensWhenLastRegionFails(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	for _, region := range []geo.Region{"us-east", "eu-west"} {
		if _, err := w.nodes[region].Backend().DrainRegion(t.Context(), api.DrainRegionRequest{Region: region}, func(api.Step) {}); err != nil {
			t.Fatal(err)
		}
		testkit.Await(t, startTimeout, func(context.Context) error {
			for at, n := range w.nodes {
				if s := n.States().Of(region); s.State != states.Drained {
					return fmt.Errorf("%s reports: %s", at, s)
				}
			}
			return nil
		})
	}
	w.stop("ap-south")
	delete(w.nodes, "ap-south")
	testkit.Await(t, startTimeout, func(context.Context) error {
		if w.tryPublish("us-east") == nil {
			return nil
		}
		return w.tryPublish("eu-west")
	})
}

// Each node of a drained region restarts in turn, and then leads the log. The region accepts no publishes until the last one
// has restarted.
func TestDrainLastsUntilAllNodesHaveRestarted(t *testing.T) {
	parallel.Long(t)
	w, brokers := newCluster(t, quickFailover)
	w.awaitState("us-east", states.Up, "us-east")
	w.awaitState("eu-west", states.Up, "eu-west")
	w.mustExecute(brokers[0], api.DrainRegionRequest{Region: "us-east"})
	restart := func(broker geo.Region) {
		w.stop(broker)
		w.start(broker)
		w.await(broker)
	}

	for _, broker := range brokers[:2] {
		restart(broker)
		w.moveLead(orders, broker)
		testkit.Await(t, startTimeout, func(context.Context) error {
			if w.tryPublish(broker) == nil {
				t.Fatalf("the drained region accepts publishes after the restart of %s", broker)
			}
			if log := w.log(broker); !strings.Contains(log.Fenced, "us-east is drained") {
				return fmt.Errorf("the new leader %s shows %+v", broker, log)
			}
			return nil
		})
		w.awaitState("us-east", states.Drained, "eu-west")
	}

	restart(brokers[2])
	w.awaitState("us-east", states.Up, "us-east")
	w.awaitAccepted(w.client(brokers[0]))
}
