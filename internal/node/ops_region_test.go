package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// tryPublish publishes one message in a region, without retries.
func (w *deployment) tryPublish(region geo.Region) error {
	_, err := w.client(region).Publish(w.t.Context(), "orders.x", []byte("x"), jetstream.WithRetryAttempts(0))
	return err
}

// A region is drained and failed back. Operations that do not fit its state are refused.
func TestDrainAndFailback(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	for range 50 {
		if err := w.tryPublish("us-east"); err != nil {
			t.Fatal(err)
		}
	}
	orders := w.nodes["us-east"].Backend()
	refused := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, api.ErrRefused) {
			t.Errorf("%s: %v", what, err)
		}
	}
	_, err := w.nodes["eu-west"].Backend().Failover(t.Context(), api.FailoverRequest{From: "us-east", To: "eu-west"}, func(api.Step) {})
	refused("failover from a reachable region", err)
	_, err = orders.Failback(t.Context(), api.FailbackRequest{Region: "us-east"}, func(api.Step) {})
	refused("failback of a region that is up", err)

	// A drain that is cancelled after closing the logs reopens them.
	ctx, cancel := context.WithCancel(t.Context())
	_, err = orders.DrainRegion(ctx, api.DrainRegionRequest{Region: "us-east"}, func(s api.Step) {
		if s.State == api.StepDone {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("the cancelled drain: %v", err)
	}
	testkit.Await(t, startTimeout, func(context.Context) error { return w.tryPublish("us-east") })
	w.awaitState("us-east", states.Up, "us-east")

	var steps []api.Step
	outcome, err := orders.DrainRegion(t.Context(), api.DrainRegionRequest{Region: "us-east", Reason: "a test"}, func(s api.Step) { steps = append(steps, s) })
	if err != nil {
		t.Fatalf("%v, after %+v", err, steps)
	}
	t.Log(outcome.Text)
	if w.tryPublish("us-east") == nil {
		t.Error("a drained region accepts publishes")
	}
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		if own, there := w.lastOffset("us-east", "ORDERS@us-east"), w.lastOffset(region, "ORDERS@us-east"); own != there || own < 51 {
			t.Errorf("%s has %d of %d entries", region, there, own)
		}
	}
	w.awaitState("us-east", states.Drained, "eu-west")
	_, err = orders.DrainRegion(t.Context(), api.DrainRegionRequest{Region: "us-east"}, func(api.Step) {})
	refused("drain of a drained region", err)
	testkit.Await(t, startTimeout, func(context.Context) error {
		outcome, err := orders.Failback(t.Context(), api.FailbackRequest{Region: "us-east"}, func(api.Step) {})
		if err == nil && !strings.Contains(outcome.Text, "back now, or, if it was recently stopped or unreachable, once") {
			t.Errorf("the failback reports: %s", outcome.Text)
		}
		return err
	})
	w.awaitState("us-east", states.Up, "us-east")
	testkit.Await(t, startTimeout, func(context.Context) error { return w.tryPublish("us-east") })
}

func TestConcurrentFailoversAgree(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	w.stop("us-east")
	delete(w.nodes, "us-east")
	done := make(chan error, 2)
	for _, to := range []geo.Region{"eu-west", "ap-south"} {
		go func() {
			var err error
			for ctx := t.Context(); ctx.Err() == nil; { // until us-east is seen as unreachable
				_, err = w.nodes[to].Backend().Failover(ctx, api.FailoverRequest{From: "us-east", To: to}, func(api.Step) {})
				if !errors.Is(err, api.ErrRefused) || w.nodes[to].States().Of("us-east").State == states.Down {
					break
				}
				time.Sleep(100 * time.Millisecond)
			}
			done <- err
		}()
	}
	t.Logf("%v; %v", <-done, <-done)
	testkit.Await(t, startTimeout, func(context.Context) error {
		one, other := w.nodes["eu-west"].States().Of("us-east"), w.nodes["ap-south"].States().Of("us-east")
		if one != other || one.State != states.Down {
			return fmt.Errorf("%s; %s", one, other)
		}
		return nil
	})
}

// A second drain that arrives after the first has passed its checks is refused, and does not reopen any log.
func TestConcurrentDrainIsRefused(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	drain := func(report api.Report) error {
		_, err := w.nodes["us-east"].Backend().DrainRegion(t.Context(), api.DrainRegionRequest{Region: "us-east"}, report)
		return err
	}
	var seconds []error
	first := drain(func(s api.Step) {
		if s.State != api.StepPlanned {
			seconds = append(seconds, drain(func(api.Step) {}))
		}
	})
	if first != nil {
		t.Errorf("the first: %v", first)
	}
	for _, err := range seconds {
		if !errors.Is(err, api.ErrRefused) {
			t.Errorf("a concurrent drain: %v", err)
		}
	}
	w.awaitState("us-east", states.Drained, "eu-west")
}
