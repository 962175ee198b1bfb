package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
	"geomq/mirror"
)

// awaitRegions waits until a node lists exactly these regions.
func (w *deployment) awaitRegions(at geo.Region, want ...geo.Region) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		var got []geo.Region
		for _, r := range w.nodes[at].Backend().Local().Regions {
			got = append(got, r.Name)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("%s reports %v", at, got)
		}
		return nil
	})
}

var originalRegions = []geo.Region{"eu-west", "us-east"}

// withoutTokyo configures two regions that do not know the third, tokyo.
func withoutTokyo(c *configs.Config) {
	quickFailover(c)
	if c.Region != "tokyo" {
		c.Regions = originalRegions
	}
}

// removeSelfInterrupted makes a region remove itself, and cancels the operation once it is recorded. Another region
// then completes it.
func (w *deployment) removeSelfInterrupted(region, other geo.Region) {
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	_, err := w.nodes[region].Backend().RemoveRegion(ctx, api.RemoveRegionRequest{Region: region, By: region}, func(s api.Step) {
		if s.Name == "remove "+string(region) && s.State == api.StepDone {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) {
		w.t.Fatalf("the operation was not cancelled: %v", err)
	}
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error { // until the other region has read the record
		_, err := w.nodes[other].Backend().RemoveRegion(ctx, api.RemoveRegionRequest{Region: region, By: other}, ignoreSteps)
		return err
	})
}

// publishWithoutFailure publishes to each node over one connection, without retries, until stop is called. stop fails the
// test if a publish has failed or a node has restarted, and returns the number of messages of each node.
func (w *deployment) publishWithoutFailure(nodes ...geo.Region) (stop func() map[geo.Region]uint64) {
	ctx, cancel := context.WithCancel(context.Background())
	var publishers sync.WaitGroup
	counts := make([]uint64, len(nodes))
	for i, name := range nodes {
		js := dial(w.t, "nats://"+w.cfgs[name].Listen.NATS, nats.NoReconnect())
		publishers.Go(func() {
			for sys.Sleep(ctx, 20*time.Millisecond) {
				attempt, cancel := context.WithTimeout(context.Background(), startTimeout)
				_, err := js.Publish(attempt, "orders.steady", nil, jetstream.WithRetryAttempts(0))
				cancel()
				if err != nil {
					w.t.Errorf("a publish in %s failed: %v", name, err)
					return
				}
				counts[i]++
			}
		})
	}
	w.t.Cleanup(func() {
		cancel()
		publishers.Wait()
	})
	return func() map[geo.Region]uint64 {
		cancel()
		publishers.Wait()
		published := map[geo.Region]uint64{}
		for i, name := range nodes {
			published[name] = counts[i]
			if starts := w.runners[name].State().Starts; starts != w.starts[name] {
				w.t.Errorf("%s has restarted", name)
			}
		}
		return published
	}
}

// A region is added and removed while the others keep their connections and accept every publish.
func TestAddAndRemoveRegion(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withoutTokyo, "eu-west", "us-east", "tokyo")
	for _, region := range originalRegions {
		w.awaitState(region, states.Up, region)
	}
	if err := errors.Join(w.tryPublish("us-east"), w.tryPublish("tokyo")); err != nil {
		t.Fatal(err)
	}
	stopPublishing := w.publishWithoutFailure(originalRegions...)
	logStep := func(s api.Step) { t.Logf("%+v", s) }
	orders := w.nodes["us-east"].Backend()
	if _, err := orders.AddRegion(t.Context(), api.AddRegionRequest{Region: "paris"}, logStep); !errors.Is(err, api.ErrRefused) {
		t.Errorf("adding a region without nodes: %v", err)
	}
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, err := orders.AddRegion(t.Context(), api.AddRegionRequest{Region: "tokyo"}, logStep)
		return err
	})
	for region := range w.nodes {
		w.awaitRegions(region, "eu-west", "tokyo", "us-east")
		w.awaitState(region, states.Up, region)
		w.holds(region, "ORDERS@tokyo", 1)
		w.holds(region, "ORDERS@us-east", 1)
	}

	if err := w.tryPublish("tokyo"); err != nil {
		t.Fatal(err)
	}
	w.removeSelfInterrupted("tokyo", "eu-west")
	if w.tryPublish("tokyo") == nil {
		t.Error("a removed region accepts publishes")
	}
	w.awaitLink("tokyo", func(l api.Link) bool { return l.Cause == string(mirror.CauseDenied) }) // its open sessions end
	published := stopPublishing()
	w.stop("tokyo")
	delete(w.nodes, "tokyo")
	for region := range w.nodes {
		w.awaitRegions(region, originalRegions...)
		w.holds(region, "ORDERS@tokyo", 2)
		w.holds(region, "ORDERS@eu-west", published["eu-west"])
	}
}

// A removed region has no vote, and forwards the request to add it to another region. Its configuration still names a
// region that was removed meanwhile. That region can rejoin too when only us-east is left, although it last knew
// us-east as removed.
func TestRemovedRegionForwardsItsOwnAddition(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, quickFailover, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	logStep := func(s api.Step) { t.Logf("%+v", s) }
	do := func(op api.Operation, at geo.Region) (api.Outcome, error) {
		asked, err := apiclient.NewClient(w.nodes[at].Admin())
		if err != nil {
			t.Fatal(err)
		}
		defer asked.Close()
		return asked.Do(t.Context(), op, logStep)
	}
	if _, err := do(api.RemoveRegionRequest{Region: "us-east", By: "us-east"}, "us-east"); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, startTimeout, func(context.Context) error { return w.tryPublish("eu-west") }) // which a rebuild would wait for
	for _, op := range []api.Operation{
		api.FailbackRequest{Region: "us-east"}, api.RemoveRegionRequest{Region: "eu-west", By: "us-east"}, api.RebuildRegionRequest{Region: "us-east"},
	} {
		if _, err := do(op, "us-east"); !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "geomq region add us-east") {
			t.Errorf("%s in a removed region: %v", op.Verb(), err)
		}
	}
	w.awaitState("ap-south", states.Up, "ap-south")
	if _, err := do(api.RemoveRegionRequest{Region: "ap-south", By: "ap-south"}, "ap-south"); err != nil {
		t.Fatal(err)
	}
	if out, err := do(api.AddRegionRequest{Region: "us-east"}, "us-east"); err != nil || out.Region != "eu-west" {
		t.Fatalf("not added, by %q: %v", out.Region, err)
	}
	testkit.Await(t, startTimeout, func(context.Context) error { // until us-east serves
		_, err := do(api.RemoveRegionRequest{Region: "eu-west", By: "eu-west"}, "eu-west")
		return err
	})
	w.stop("eu-west")
	delete(w.nodes, "eu-west")
	if _, err := do(api.AddRegionRequest{Region: "ap-south"}, "us-east"); err != nil {
		t.Fatal(err)
	}
	for region := range w.nodes {
		w.awaitRegions(region, "ap-south", "us-east")
		w.awaitState(region, states.Up, region)
		testkit.Await(t, startTimeout, func(context.Context) error { return w.tryPublish(region) })
	}
}
