package node

import (
	"slices"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

func TestReloadDropsOnlyLogsThatTheRegionNoLongerHolds(t *testing.T) {
	both := []geo.Region{"us-east", "eu-west"}
	cfg := &configs.Config{Region: "us-east", Regions: both, Logs: []configs.Log{
		{Name: "ORDERS", Regions: both, DedupeWindow: time.Hour},
		{Name: "PAYMENTS", Regions: []geo.Region{"eu-west"}},
	}}
	configured := logs.Configured{
		Config:   cfg,
		Logs:     func() []configs.Log { return cfg.Logs },
		Implicit: func() []configs.Log { return nil },
	}
	p := &planner{shared: &service.Shared{Config: cfg, Configured: configured}, workers: &workerSet{}}
	orders := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"}
	payments := geo.CommitLog{Log: "PAYMENTS", Queue: geo.SoleQueue, Origin: "eu-west"}
	removedRegion := geo.ControlLog("ap-south")
	for _, id := range []geo.CommitLog{orders, payments, geo.ControlLog("eu-west"), removedRegion} {
		p.workers.add(&worker{Log: &logs.Log{ID: id}})
	}

	_, unwanted := p.reconfigureWorkers(cfg)
	if want := []geo.CommitLog{payments, removedRegion}; !slices.Equal(unwanted, want) {
		t.Errorf("drops %v, want %v", unwanted, want)
	}
	if got := p.workers.of(orders).Current().DedupeWindow; got != time.Hour {
		t.Errorf("ORDERS has the dedupe window %v, want the reloaded one", got)
	}
}
