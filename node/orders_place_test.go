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

// names waits until a region's node names exactly these regions.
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

// twoAndAStranger has two regions know nothing of a third one.
func twoAndAStranger(c *configs.Config) {
	quickFailover(c)
	if c.Region != "tokyo" {
		c.Regions = old
	}
}

// removesItself has a region take itself out, and the order be broken off once it is written
// down. Another one that is to complete it doesn't keep its own node from going by it.
func (w *world) removesItself(region, other geo.Region) {
	ctx, cancel := context.WithCancel(w.t.Context())
	defer cancel()
	_, err := w.nodes[region].Orders().RemoveRegion(ctx, admin.RemoveRegionOrder{Region: region, By: region}, func(s admin.Step) {
		if s.Name == "take "+string(region)+" out" && s.State == admin.StepDone {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) {
		w.t.Fatalf("it was not broken off: %v", err)
	}
	geotest.Await(w.t, startPatience, func(ctx context.Context) error {
		if len(w.lives[other]) > 0 {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, startPatience/2)
		defer cancel()
		_, err := w.nodes[other].Orders().RemoveRegion(ctx, admin.RemoveRegionOrder{Region: region, By: other}, func(admin.Step) {})
		if errors.Is(err, context.DeadlineExceeded) {
			w.t.Fatalf("%s waits for others, and they for it: %v", other, err)
		}
		return fmt.Errorf("%s has not begun anew: %w", other, err)
	})
}

// TestARegionIsAddedAndTakenOut while the others go on, and configuration files that say
// otherwise don't undo it.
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
		t.Errorf("a region without nodes is taken in: %v", err)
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
		t.Error("a region that was taken out takes entries")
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

// TestARegionThatWasTakenOutIsTakenInByItself: whoever gives the order asks the region that it
// is about, which passes it on. Its own votes don't count. Another one was taken out meanwhile,
// which its configuration still names. That one comes home, too, when only us-east is left, of
// which it heard last that it was taken out.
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
			t.Errorf("%s where no vote counts: %v", order.Verb(), err)
		}
	}
	w.standing("ap-south", geostates.Up, "ap-south")
	if _, err := do(admin.RemoveRegionOrder{Region: "ap-south", By: "ap-south"}, "ap-south"); err != nil {
		t.Fatal(err)
	}
	w.anew("eu-west")
	if out, err := do(admin.AddRegionOrder{Region: "us-east"}, "us-east"); err != nil || out.Region != "eu-west" {
		t.Fatalf("not taken in, by %q: %v", out.Region, err)
	}
	if _, err := do(admin.AddRegionOrder{Region: "ap-south"}, "eu-west"); !errors.Is(err, admin.ErrNotReady) {
		t.Errorf("a second region is taken in before the first one's votes are read: %v", err)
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
