package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	geostates "geomq/geo/states"
	"geomq/geotest"
	"geomq/geotest/sidebyside"
)

// awaitRegions waits until a node lists exactly these regions.
func (w *world) names(at geo.Region, want ...geo.Region) {
	w.t.Helper()
	geotest.Await(w.t, startPatience, func(context.Context) error {
		var got []geo.Region
		for _, r := range w.nodes[at].Orders().Local().Regions {
			got = append(got, r.Name)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Errorf("%s knows of %v", at, got)
		}
		return nil
	})
}

var old = []geo.Region{"eu-west", "us-east"}

// withoutTokyo configures two regions that do not know the third, tokyo.
func twoAndAStranger(c *configs.Config) {
	quickFailover(c)
	if c.Region != "tokyo" {
		c.Regions = old
	}
}

// removeSelfInterrupted makes a region remove itself, and cancels the operation once it is recorded. Completing it from
// another region must not block that region's own restart.
func (w *world) removesItself(region, other geo.Region) {
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	_, err := w.nodes[region].Orders().RemoveRegion(ctx, admin.RemoveRegionOrder{Region: region, By: region}, func(s admin.Step) {
		if s.Name == "remove "+string(region) && s.State == admin.StepDone {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) {
		w.t.Fatalf("the operation was not cancelled: %v", err)
	}
	geotest.Await(w.t, startPatience, func(ctx context.Context) error {
		if len(w.lives[other]) > 0 {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, startPatience/2)
		defer cancel()
		_, err := w.nodes[other].Orders().RemoveRegion(ctx, admin.RemoveRegionOrder{Region: region, By: other}, func(admin.Step) {})
		if errors.Is(err, context.DeadlineExceeded) {
			w.t.Fatalf("%s and the other regions wait for each other: %v", other, err)
		}
		return fmt.Errorf("%s has not restarted: %w", other, err)
	})
}

// A region is added and removed while the others keep running. Outdated configuration files do not undo this.
func TestARegionIsAddedAndTakenOut(t *testing.T) {
	t.Parallel()
	w := newWorld(t, twoAndAStranger, "eu-west", "us-east", "tokyo")
	for _, region := range old {
		w.standing(region, geostates.Up, region)
	}
	if err := errors.Join(w.publishes("us-east"), w.publishes("tokyo")); err != nil {
		t.Fatal(err)
	}
	say := func(s admin.Step) { t.Logf("%+v", s) }
	orders := w.nodes["us-east"].Orders()
	if _, err := orders.AddRegion(t.Context(), admin.AddRegionOrder{Region: "paris"}, say); !errors.Is(err, admin.ErrRefused) {
		t.Errorf("adding a region without nodes: %v", err)
	}
	geotest.Await(t, startPatience, func(context.Context) error {
		_, err := orders.AddRegion(t.Context(), admin.AddRegionOrder{Region: "tokyo"}, say)
		return err
	})
	w.anew("eu-west")
	w.anew("us-east")
	for region := range w.nodes {
		w.names(region, "eu-west", "tokyo", "us-east")
		w.standing(region, geostates.Up, region)
		w.holds(region, "ORDERS@tokyo", 1)
		w.holds(region, "ORDERS@us-east", 1)
	}

	if err := w.publishes("tokyo"); err != nil {
		t.Fatal(err)
	}
	w.removesItself("tokyo", "eu-west")
	if w.publishes("tokyo") == nil {
		t.Error("a removed region accepts publishes")
	}
	w.anew("eu-west")
	w.anew("us-east")
	w.stops["tokyo"]()
	delete(w.nodes, "tokyo")
	for region := range w.nodes {
		w.names(region, old...)
		w.holds(region, "ORDERS@tokyo", 2)
	}
}

// A removed region has no vote, and forwards the request to add it to another region. Its configuration still names a
// region that was removed meanwhile. That region can rejoin too when only us-east is left, although it last knew
// us-east as removed.
func TestARegionThatWasTakenOutIsTakenInByItself(t *testing.T) {
	sidebyside.Long(t)
	w := newWorld(t, quickFailover, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.standing(region, geostates.Up, region)
	}
	say := func(s admin.Step) { t.Logf("%+v", s) }
	do := func(order admin.Order, at geo.Region) (admin.Outcome, error) {
		asked, err := admin.NewClient(w.nodes[at].Admin())
		if err != nil {
			t.Fatal(err)
		}
		defer asked.Close()
		return asked.Do(t.Context(), order, say)
	}
	if _, err := do(admin.RemoveRegionOrder{Region: "us-east", By: "us-east"}, "us-east"); err != nil {
		t.Fatal(err)
	}
	w.anew("eu-west")
	w.anew("ap-south")
	geotest.Await(t, startPatience, func(context.Context) error { return w.publishes("eu-west") }) // which a rebuild would wait for
	for _, order := range []admin.Order{
		admin.FailbackOrder{Region: "us-east"}, admin.RemoveRegionOrder{Region: "eu-west", By: "us-east"}, admin.RebuildRegionOrder{Region: "us-east"},
	} {
		if _, err := do(order, "us-east"); !errors.Is(err, admin.ErrRefused) || !strings.Contains(err.Error(), "geomq region add us-east") {
			t.Errorf("%s in a removed region: %v", order.Verb(), err)
		}
	}
	w.standing("ap-south", geostates.Up, "ap-south")
	if _, err := do(admin.RemoveRegionOrder{Region: "ap-south", By: "ap-south"}, "ap-south"); err != nil {
		t.Fatal(err)
	}
	w.anew("eu-west")
	if out, err := do(admin.AddRegionOrder{Region: "us-east"}, "us-east"); err != nil || out.Region != "eu-west" {
		t.Fatalf("not added, by %q: %v", out.Region, err)
	}
	if _, err := do(admin.AddRegionOrder{Region: "ap-south"}, "eu-west"); !errors.Is(err, admin.ErrNotReady) {
		t.Errorf("a second region was added before the first one's votes were read: %v", err)
	}
	w.anew("us-east")
	w.anew("eu-west")
	geotest.Await(t, startPatience, func(context.Context) error { // until us-east serves
		_, err := do(admin.RemoveRegionOrder{Region: "eu-west", By: "eu-west"}, "eu-west")
		return err
	})
	w.anew("us-east")
	w.stops["eu-west"]()
	delete(w.nodes, "eu-west")
	if _, err := do(admin.AddRegionOrder{Region: "ap-south"}, "us-east"); err != nil {
		t.Fatal(err)
	}
	w.anew("us-east")
	w.anew("ap-south") // with us-east
	w.anew("ap-south") // and without eu-west
	for region := range w.nodes {
		w.names(region, "ap-south", "us-east")
		w.standing(region, geostates.Up, region)
		geotest.Await(t, startPatience, func(context.Context) error { return w.publishes(region) })
	}
}
