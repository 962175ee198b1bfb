//go:build slow

package node_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// afterClosing returns a report that calls fault once a drain has closed the logs.
func afterClosing(fault func()) api.Report {
	var once sync.Once
	return func(s api.Step) {
		if s.Name == "close the logs to producers" && s.State == api.StepDone {
			once.Do(fault)
		}
	}
}

// drainWithFault drains us-east at a node, and calls fault once the logs are closed.
func (w *deployment) drainWithFault(at geo.Region, fault func()) (api.Outcome, error) {
	for _, region := range w.cfgs[at].Regions {
		w.awaitState(region, states.Up, region)
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), 30*time.Second)
	defer cancel()
	outcome, err := w.nodes[at].Backend().DrainRegion(ctx, api.DrainRegionRequest{Region: "us-east"}, afterClosing(fault))
	w.t.Logf("the drain: %q, %v", outcome.Text, err)
	return outcome, err
}

// stopping returns a fault that stops a node for good.
func (w *deployment) stopping(node geo.Region) func() {
	return func() {
		w.stop(node)
		delete(w.nodes, node)
	}
}

func TestSlowDrainChoosesAnotherTarget(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west", "ap-south")
	last := w.publish(w.client("us-east"), 20)
	outcome, err := w.drainWithFault("us-east", w.stopping("eu-west"))
	if err != nil || !strings.Contains(outcome.Text, "eu-west failed") {
		t.Fatal("the drain must succeed, and name the region that has failed")
	}
	if there := w.lastOffset("ap-south", orders.Stream()); there != last {
		t.Errorf("ap-south has %d of %d entries", there, last)
	}
	w.awaitState("us-east", states.Drained, "ap-south")
}

func TestSlowDrainIsUndoneIfALogLosesItsOnlyReplica(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		quickFailover(c)
		c.Logs[0].Regions = []geo.Region{"us-east", "eu-west"}
	}, "us-east", "eu-west", "ap-south")
	if _, err := w.drainWithFault("us-east", w.stopping("eu-west")); !errors.Is(err, api.ErrRefused) {
		t.Fatal("the drain must be refused")
	}
	w.awaitState("us-east", states.Up, "us-east")
	w.awaitAccepted(w.client("us-east"))
}

func TestSlowDrainIsUndoneIfARegionFailsDuringARemoval(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	_, err := w.nodes["us-east"].Backend().RemoveRegion(ctx, api.RemoveRegionRequest{Region: "us-east"}, afterClosing(w.stopping("eu-west")))
	if !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "--without eu-west") {
		t.Fatal(err)
	}
	w.awaitState("us-east", states.Up, "us-east")
	w.awaitAccepted(w.client("us-east"))
}

func TestSlowDrainIsUndoneAloneWithOnSilenceTakeover(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		quickFailover(c)
		c.Failover.OnSilence = configs.SilenceTakeover
	}, "us-east", "eu-west")
	if _, err := w.drainWithFault("us-east", w.stopping("eu-west")); !errors.Is(err, api.ErrRefused) {
		t.Fatal("the drain must be refused")
	}
	w.awaitState("eu-west", states.Down, "us-east")
}

// The broker that leads the log has not run the drain, and no vote can tell it that the drain has ended.
func TestSlowDrainIsUndoneInAClusterWithoutAMajority(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, quickFailover)
	w.moveLead(geo.ControlLog("us-east"), brokers[0])
	w.moveLead(orders, brokers[1])
	if _, err := w.drainWithFault(brokers[0], w.stopping("eu-west")); !errors.Is(err, api.ErrRefused) {
		t.Fatal("the drain must be refused")
	}
	w.awaitAccepted(w.client(brokers[1]))
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, err := w.execute(brokers[0], api.FailbackRequest{Region: "us-east", Stopped: true})
		return err
	})
	w.awaitState("us-east", states.Up, "us-east")
}

// The drain does not run while the fault does, as if its node had crashed.
func TestSlowDrainIsUndoneByTheNextVoter(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, quickFailover)
	w.moveLead(geo.ControlLog("us-east"), brokers[0])
	_, err := w.drainWithFault(brokers[0], func() {
		w.moveLead(geo.ControlLog("us-east"), brokers[1])
		w.awaitState("us-east", states.Up, "us-east")
		w.awaitAccepted(w.client(brokers[2]))
	})
	if !errors.Is(err, api.ErrRefused) {
		t.Fatal("the drain must be refused")
	}
	w.mustExecute(brokers[0], api.DrainRegionRequest{Region: "us-east"})
	w.awaitState("us-east", states.Drained, "eu-west")
}

func TestSlowDrainIsUndoneByTheNextMaster(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t, quickFailover)
	master, slave := w.master()
	w.inSync(master, slave)
	for _, region := range w.cfgs[master].Regions {
		w.awaitState(region, states.Up, region)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := w.nodes[master].Backend().DrainRegion(ctx, api.DrainRegionRequest{Region: "us-east"}, afterClosing(func() {
		w.stopping(master)()
		w.awaitState("us-east", states.Up, "us-east")
		w.awaitAccepted(w.client(slave))
		cancel()
	}))
	if err == nil {
		t.Fatal("a stopped node has completed the drain")
	}
}
