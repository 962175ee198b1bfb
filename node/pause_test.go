package node_test

import (
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/admin"
	"geomq/geo"
	geostates "geomq/geo/states"
)

// Link settings survive a restart. When a temporary rate limit expires, the previous one applies again.
func TestLinksGoByOrders(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil, "us-east", "ap-south")
	js, log := w.client("us-east"), orders.Stream()
	w.holds("ap-south", log, w.publish(js, 10))
	is := func(values ...string) func(admin.Link) bool {
		return func(l admin.Link) bool {
			var found []string
			for _, s := range l.Settings {
				found = append(found, s.Value+" by "+s.Source)
			}
			return slices.Equal(found, values)
		}
	}
	set := func(order admin.SetLinksOrder) error {
		order.From, order.To = "us-east", "ap-south"
		_, err := w.nodes["ap-south"].Orders().SetLinks(t.Context(), order, silent)
		return err
	}
	usual := is("none by default", "none by default", "16MiB by default", "256KiB by default", "zstd by default")
	w.link("ap-south", usual)

	first := admin.LinkSettings{First: []geo.LogName{orders.Log}}
	if err := set(admin.SetLinksOrder{LinkSettings: first}); !errors.Is(err, admin.ErrRefused) || !strings.Contains(err.Error(), "--max-rate") {
		t.Errorf("log priority without a rate limit: %v", err)
	}
	if err := set(admin.SetLinksOrder{DryRun: true, LinkSettings: admin.LinkSettings{MaxRate: 1e6}}); err != nil {
		t.Error(err)
	}
	w.link("ap-south", usual)
	first.MaxRate, first.Credit = 2e6, 8<<20
	for _, order := range []admin.SetLinksOrder{{LinkSettings: first}, {LinkSettings: admin.LinkSettings{MaxRate: 1e6}, Seconds: 4}, {Log: orders.Log, LinkSettings: admin.LinkSettings{Compression: "s2"}}} {
		if err := set(order); err != nil {
			t.Error(err)
		}
	}
	w.stops["ap-south"]()
	w.start("ap-south")
	w.link("ap-south", is("2MB/s by order", string(orders.Log)+" by order", "8MiB by order", "256KiB by default", "s2 by order"))
	w.holds("ap-south", log, w.publish(js, 10))
	if err := errors.Join(set(admin.SetLinksOrder{}), set(admin.SetLinksOrder{Log: orders.Log, Last: true})); err != nil {
		t.Error(err)
	}
	w.link("ap-south", usual)
	w.holds("ap-south", log, w.publish(js, 10))
}

// A paused link replicates nothing, also after a restart. It catches up when the pause expires or is lifted.
func TestLinksThatArePaused(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil, "us-east", "eu-west", "ap-south")
	js, log := w.client("us-east"), orders.Stream()
	w.holds("ap-south", log, w.publish(js, 10))
	rests := func(l admin.Link) bool { return l.Cause == admin.LinkPaused && l.Applied == 10 }
	order := admin.PauseLinksOrder{From: "us-east", To: "ap-south", Seconds: 3600, Reason: "the cable is needed"}

	dry := order
	dry.DryRun = true
	ordered(t, 0)(w.nodes["ap-south"].Orders().PauseLinks(t.Context(), dry, silent))
	ordered(t, 0)(w.nodes["ap-south"].Orders().PauseLinks(t.Context(), order, silent))
	w.link("ap-south", rests)
	w.holds("eu-west", log, w.publish(js, 20))
	w.link("ap-south", rests)
	w.stops["ap-south"]()
	w.start("ap-south")
	w.link("ap-south", func(l admin.Link) bool { return l.Cause == admin.LinkPaused })

	other := admin.PauseLinksOrder{From: "us-east", To: "eu-west", Seconds: 3600}
	_, err := w.nodes["eu-west"].Orders().PauseLinks(t.Context(), other, silent)
	if !errors.Is(err, admin.ErrRefused) || !strings.Contains(err.Error(), "--anyway") {
		t.Errorf("pausing the last active replica: %v", err)
	}
	order.Seconds = 0
	ordered(t, 0)(w.nodes["ap-south"].Orders().PauseLinks(t.Context(), order, silent))
	w.holds("ap-south", log, 30)

	other.Anyway, other.Seconds = true, 1
	began := time.Now()
	ordered(t, 0)(w.nodes["eu-west"].Orders().PauseLinks(t.Context(), other, silent))
	w.holds("eu-west", log, w.publish(js, 10)) // resumes automatically
	if time.Since(began) > 20*time.Second {
		t.Errorf("the link resumed after %s", time.Since(began))
	}
}

// While eu-west is down, ap-south is the only replica. A rate limit below the publish rate then requires --anyway.
func TestACapOnTheLastCopy(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil, "us-east", "eu-west", "ap-south")
	js, log := w.client("us-east"), orders.Stream()
	w.holds("ap-south", log, w.publish(js, 10))
	w.holds("eu-west", log, 10)
	set := func(order admin.SetLinksOrder, rate uint64) error {
		order.From, order.To, order.MaxRate = "us-east", "ap-south", rate
		_, err := w.nodes["ap-south"].Orders().SetLinks(t.Context(), order, silent)
		return err
	}
	dry := admin.SetLinksOrder{DryRun: true}
	busy := func() error { // for a second
		for began := time.Now(); time.Since(began) < time.Second; <-time.After(5 * time.Millisecond) {
			noise := make([]byte, 4<<10)
			rand.Read(noise)
			if _, err := js.Publish(t.Context(), "orders.created.1", noise); err != nil {
				t.Fatal(err)
			}
		}
		return set(dry, 20_000)
	}
	for range 3 {
		if err := busy(); err != nil {
			t.Fatalf("eu-west has everything, too: %v", err)
		}
	}
	w.stops["eu-west"]()
	err := busy()
	for late := time.Now().Add(20 * time.Second); err == nil && time.Now().Before(late); err = busy() {
	}
	if !errors.Is(err, admin.ErrRefused) || !strings.Contains(err.Error(), log) || !strings.Contains(err.Error(), "--anyway") {
		t.Errorf("limiting the last replica below the publish rate: %v", err)
	}
	if err := set(dry, 1e9); err != nil {
		t.Errorf("a limit above the publish rate: %v", err)
	}
	if err := errors.Join(set(admin.SetLinksOrder{Anyway: true}, 20_000), set(admin.SetLinksOrder{}, 30_000)); err != nil {
		t.Errorf("forcing a limit and then raising it: %v", err)
	}
	if err := set(admin.SetLinksOrder{Last: true}, 0); !errors.Is(err, admin.ErrRefused) {
		t.Errorf("reverting to the lower limit: %v", err)
	}
	if err := set(admin.SetLinksOrder{}, 0); err != nil {
		t.Error(err)
	}
}

// A link into eu-west is paused for an hour, which must not delay its failback.
func TestARegionComesHomeThoughItsCopyRests(t *testing.T) {
	t.Parallel()
	w := newWorld(t, quickFailover, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.standing(region, geostates.Up, region)
	}
	js, log := w.client("us-east"), orders.Stream()
	w.holds("ap-south", log, w.publish(js, 10))
	w.holds("eu-west", log, 10)
	order := admin.PauseLinksOrder{From: "us-east", To: "eu-west", Seconds: 3600}
	ordered(t, 0)(w.nodes["eu-west"].Orders().PauseLinks(t.Context(), order, silent))
	w.stops["eu-west"]()
	delete(w.nodes, "eu-west")
	w.standing("eu-west", geostates.Down, "ap-south")
	w.publish(js, 10)
	w.start("eu-west")
	w.standing("eu-west", geostates.Up, "eu-west")
	w.link("eu-west", func(l admin.Link) bool { return l.Cause == admin.LinkPaused && l.Applied == 10 })
}
