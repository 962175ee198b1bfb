package node_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node"
	"geomq/internal/testkit"
)

// A rebuild sets the old data aside and recovers everything at the same offsets. Without SetAside, it does not touch a
// disk that is in use.
func TestRegionRebuild(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	for _, region := range []geo.Region{"us-east", "us-east", "eu-west"} {
		if err := w.tryPublish(region); err != nil {
			t.Fatal(err)
		}
	}
	w.holds("us-east", "ORDERS@eu-west", 1)
	if _, err := w.nodes["us-east"].Backend().RebuildRegion(t.Context(), api.RebuildRegionRequest{Region: "us-east"}, func(api.Step) {}); err != nil {
		t.Errorf("rebuilding a new region: %v", err)
	}
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	first := w.nodes["us-east"]
	w.awaitState("us-east", states.Up, "us-east")

	rebuild := func(n *node.Node, o api.RebuildRegionRequest) (api.Outcome, error) {
		o.Region = "us-east"
		return n.Backend().RebuildRegion(t.Context(), o, func(s api.Step) { t.Logf("%+v", s) })
	}
	if _, err := rebuild(first, api.RebuildRegionRequest{}); !errors.Is(err, api.ErrRefused) {
		t.Errorf("rebuild of a disk in use without SetAside: %v", err)
	}
	if _, err := rebuild(first, api.RebuildRegionRequest{SetAside: true, Without: []geo.Region{"eu-west", "ap-south"}}); !errors.Is(err, api.ErrRefused) {
		t.Errorf("rebuild without any other holder: %v", err)
	}
	id := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	before, err := first.Held(t.Context(), id)
	if err != nil || len(before) != 2 {
		t.Fatal(before, err)
	}
	testkit.Await(t, startTimeout, func(context.Context) error { // until all others answer
		out, err := rebuild(first, api.RebuildRegionRequest{SetAside: true})
		t.Log(out.Text)
		return err
	})
	w.awaitRestart("us-east")
	second := w.nodes["us-east"]
	if _, err := rebuild(second, api.RebuildRegionRequest{}); err != nil {
		t.Fatal(err)
	}
	after, err := second.Held(t.Context(), id)
	if err != nil || !reflect.DeepEqual(before, after) {
		t.Errorf("it had %+v, and has %+v: %v", before, after, err)
	}
	if aside, _ := filepath.Glob(filepath.Join(w.cfgs["us-east"].Data, "aside-*", "jetstream")); len(aside) != 1 {
		t.Errorf("the old data was not set aside: %v", aside)
	}
	if _, err := os.Stat(filepath.Join(w.cfgs["us-east"].Data, "set-aside")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the next start would set everything aside again: %v", err)
	}
	w.awaitState("us-east", states.Up, "us-east")
	testkit.Await(t, startTimeout, func(context.Context) error { return w.tryPublish("us-east") })
}
