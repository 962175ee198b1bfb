//go:build slow

package node_test

import (
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

// Each region replaces the one before, so ap-south never meets a region that has had the control log of us-east.
func TestSlowSavedSequenceResumesInReplacementRegions(t *testing.T) {
	t.Parallel()
	regions := []geo.Region{"us-east", "eu-west", "tokyo", "ap-south"}
	cfgs := testkit.Configs(t, lab.Topology{Regions: regions})
	w := deploy(t, regions[:2], cfgs[:2], quickFailover, func(c *configs.Config) { c.Regions = regions[:2] })
	w.publishInOrder("us-east", "orders.a", 1, 3)
	w.openOrder("us-east")
	first := job{t: t}
	first.expect(w.client("us-east"), "us-east 1", "us-east 2")
	w.awaitOrder("eu-west", "us-east")
	const order = "GEOMQ-ORDER-ORDERS@us-east"
	records := w.lastOffset("us-east", order)

	for i, cfg := range cfgs[2:] {
		removed, survivor := regions[i], regions[i+1]
		w.removeRegion(removed)
		w.awaitRegions(survivor, survivor)
		w.stopping(removed)()

		quickFailover(cfg)
		cfg.Regions = []geo.Region{survivor, cfg.Region}
		cfg.Gossip.Join = []string{w.cfgs[survivor].Listen.Gossip}
		cfg.FillDefaults()
		w.cfgs[cfg.Region] = cfg
		w.start(cfg.Region)
		w.addRegion(cfg.Region, survivor)
		w.await(cfg.Region)
		w.holds(cfg.Region, orders.Stream(), 3)
		w.holds(cfg.Region, order, records)
		resumed := first
		resumed.expect(w.client(cfg.Region), "us-east 3")
	}
}
