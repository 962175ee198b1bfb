//go:build slow

package node_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// checkStaysBlocked checks that a region accepts no publish for 5 s after its start.
func (w *deployment) checkStaysBlocked(region geo.Region) {
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		c, err := net.Dial("tcp", w.cfgs[region].Listen.NATS)
		if err == nil {
			err = c.Close()
		}
		return err
	})
	js := w.client(region)
	again := time.NewTicker(20 * time.Millisecond)
	defer again.Stop()
	for began := time.Now(); time.Since(began) < 5*time.Second; <-again.C {
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
		if _, err := js.Publish(ctx, "orders.x", nil, jetstream.WithRetryAttempts(0)); err == nil {
			w.t.Fatalf("a publish was accepted %v after the start", time.Since(began))
		}
		cancel()
	}
}

// A removed region blocks publishes after a restart, even if its own disk has no record of the removal. Once it is
// added again, both regions make decisions together.
func TestSlowRemoveAndAddOneOfTwoRegions(t *testing.T) {
	w := newDeployment(t, quickFailover, "eu-west", "us-east")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	if err := w.tryPublish("us-east"); err != nil {
		t.Fatal(err)
	}
	logStep := func(s api.Step) { t.Logf("%+v", s) }
	if _, err := w.nodes["us-east"].Backend().RemoveRegion(t.Context(), api.RemoveRegionRequest{Region: "us-east", By: "us-east"}, logStep); err != nil {
		t.Fatal(err)
	}
	w.awaitRegions("eu-west", "eu-west")
	w.stop("us-east")
	if err := os.Remove(filepath.Join(w.cfgs["us-east"].Data, "regions")); err != nil {
		t.Fatal(err)
	}
	w.start("us-east")
	w.checkStaysBlocked("us-east")
	if _, err := w.nodes["eu-west"].Backend().RemoveRegion(t.Context(), api.RemoveRegionRequest{Region: "eu-west", By: "eu-west"}, logStep); !errors.Is(err, api.ErrRefused) {
		t.Errorf("removing the last region: %v", err)
	}
	if _, err := w.nodes["eu-west"].Backend().AddRegion(t.Context(), api.AddRegionRequest{Region: "us-east"}, logStep); err != nil {
		t.Fatal(err)
	}
	for region := range w.nodes {
		w.awaitRegions(region, "eu-west", "us-east")
		w.awaitState(region, states.Up, region)
	}
	testkit.Await(t, startTimeout, func(context.Context) error { return w.tryPublish("us-east") })
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, err := w.nodes["us-east"].Backend().DrainRegion(t.Context(), api.DrainRegionRequest{Region: "us-east"}, logStep)
		return err
	})
}

// An added region votes with two others and a witness. A permanently lost region can be removed.
func TestSlowAddedRegionVotes(t *testing.T) {
	w := newDeployment(t, func(c *configs.Config) {
		withoutTokyo(c)
		c.Witnesses = []geo.Region{"office"}
		switch c.Region {
		case "office":
			c.Role, c.Logs = configs.RoleWitness, nil
		case "tokyo":
			c.Regions = []geo.Region{"eu-west", "us-east", "tokyo"}
		}
	}, "eu-west", "us-east", "tokyo", "office")
	logStep := func(s api.Step) { t.Logf("%+v", s) }
	orders := w.nodes["eu-west"].Backend()
	testkit.Await(t, startTimeout, func(context.Context) error {
		_, err := orders.AddRegion(t.Context(), api.AddRegionRequest{Region: "tokyo"}, logStep)
		return err
	})
	for _, region := range []geo.Region{"eu-west", "us-east", "tokyo"} {
		w.awaitState(region, states.Up, region)
	}
	w.stop("us-east")
	delete(w.nodes, "us-east")
	w.awaitState("us-east", states.Down, "tokyo")
	w.stop("eu-west")
	w.start("eu-west") // has not heard from us-east since its start
	w.await("eu-west")
	orders = w.nodes["eu-west"].Backend()
	if _, err := orders.RemoveRegion(t.Context(), api.RemoveRegionRequest{Region: "us-east", By: "eu-west", Lost: true, DryRun: true}, logStep); err != nil {
		t.Errorf("right after its start: %v", err)
	}
	op := api.RemoveRegionRequest{Region: "us-east", By: "eu-west"}
	if _, err := orders.RemoveRegion(t.Context(), op, logStep); !errors.Is(err, api.ErrRefused) {
		t.Errorf("removing a down region without --lost: %v", err)
	}
	op.Lost = true
	if _, err := orders.RemoveRegion(t.Context(), op, logStep); err != nil {
		t.Fatal(err)
	}
	for _, region := range []geo.Region{"eu-west", "tokyo"} {
		w.awaitRegions(region, "eu-west", "office", "tokyo")
		w.awaitState(region, states.Up, region)
	}
	w.start("us-east") // its disks were not lost after all
	w.checkStaysBlocked("us-east")
}
