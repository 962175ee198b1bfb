//go:build slow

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
)

// awaitReason waits until a node reports the state of us-east with a reason that contains the text.
func (w *deployment) awaitReason(node geo.Region, state states.State, text string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		if s := w.nodes[node].States().Of("us-east"); s.State != state || !strings.Contains(s.Reason, text) {
			return fmt.Errorf("%s reports: %s", node, s)
		}
		return nil
	})
}

func TestSlowRegionWithFullDiskFailsOver(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	w.setFree("us-east", 1)
	w.awaitState("us-east", states.Down, "eu-west")
	w.awaitReason("ap-south", states.Down, "is full")
	w.setFree("us-east", 50)
	w.awaitState("us-east", states.Up, "us-east")
}

// Two regions have no majority without the impaired one, so the operator decides.
func TestSlowOperatorFailsOverRegionWithoutMaster(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t, quickFailover)
	w.awaitState("us-east", states.Up, "us-east")
	master, slave := w.master()
	w.stop(slave)
	w.cfgs[slave].Link.Via = map[geo.Region]string{"eu-west-1": testkit.FreePort(t)} // cuts it off from the election's witness
	w.start(slave)
	w.await(slave)
	w.stop(master)
	w.awaitReason("eu-west-1", states.Suspect, "no master")
	w.awaitReason(slave, states.Suspect, "no master")

	_, err := w.nodes[slave].Backend().DrainRegion(t.Context(), api.DrainRegionRequest{Region: "us-east"}, func(api.Step) {})
	if !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "geomq failover --from us-east") {
		t.Errorf("drain does not name the next command: %v", err)
	}
	if _, err := w.nodes["eu-west-1"].Backend().Failover(t.Context(), api.FailoverRequest{From: "us-east", To: "eu-west"}, func(api.Step) {}); err != nil {
		t.Fatal(err)
	}
	w.awaitReason(slave, states.Down, "an operator declared it down")
	if w.nodes[slave].States().Of("us-east").Stopped {
		t.Error("I11: us-east counts as stopped without --stopped, so drops would not wait for it")
	}
	w.start(master)
	w.awaitState("us-east", states.Up, "us-east")
}

func TestSlowForcedFailoverOfHealthyRegion(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	op := api.FailoverRequest{From: "us-east", To: "eu-west", Force: true}
	if _, err := w.nodes["eu-west"].Backend().Failover(t.Context(), op, func(api.Step) {}); err != nil {
		t.Fatal(err)
	}
	w.awaitState("us-east", states.Down, "eu-west")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := w.nodes["us-east"].Backend().Failback(ctx, api.FailbackRequest{Region: "us-east"}, func(api.Step) {})
		return err
	})
	w.awaitState("us-east", states.Up, "us-east")
}
