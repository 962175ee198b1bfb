package groups

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/configs"
	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func TestCopyWindowIsTheShortestThatARegionHasSet(t *testing.T) {
	configure := func(region geo.Region, window time.Duration) *configs.Config {
		cfg := &configs.Config{Region: region, Regions: []geo.Region{"us-east", "eu-west"}, Logs: []configs.Log{{Name: "ORDERS", DedupeWindow: window}}}
		cfg.FillDefaults()
		return cfg
	}
	var windows CopyWindows
	for _, step := range []struct {
		local, remote, want time.Duration
		records             int
	}{
		{want: dedupe.CopyWindow},
		{local: time.Hour, remote: time.Hour, want: dedupe.CopyWindow},
		{remote: 2 * time.Minute, want: 2 * time.Minute, records: 1},
		{local: time.Second, remote: 2 * time.Minute, want: time.Second},
		{local: 5 * time.Minute, remote: time.Minute, want: time.Minute, records: 1},
		{want: dedupe.CopyWindow, records: 1},
	} {
		records, _ := windows.outdated(configure("eu-west", step.remote))
		for _, r := range records {
			must.NoError(t, windows.Read("eu-west", r))
		}
		if got := windows.Shortest(&configure("us-east", step.local).Logs[0]); got != step.want || len(records) != step.records {
			t.Errorf("%+v: the window is %s after %d records", step, got, len(records))
		}
	}
}

// clusterBroker is a broker of a cluster, which writes the region's control log while leads is set.
type clusterBroker struct {
	logs.ClusterRole
	Workers
	leads   atomic.Bool
	records atomic.Int64
}

func (b *clusterBroker) Writes(context.Context, *logs.Log) bool { return b.leads.Load() }
func (b *clusterBroker) Find(id geo.CommitLog) *logs.Log        { return &logs.Log{ID: id} }

func (b *clusterBroker) Record(control.Record) <-chan struct{} {
	b.records.Add(1)
	written := make(chan struct{})
	close(written)
	return written
}

func TestOnlyTheWriterOfTheControlLogRecordsCopyWindows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := &configs.Config{Region: "us-east", Regions: []geo.Region{"us-east"}, Logs: []configs.Log{{Name: "ORDERS", DedupeWindow: time.Second}}}
		cfg.FillDefaults()
		b := &clusterBroker{}
		shared := &service.Shared{Config: cfg, Settings: testkit.FixedSettings{Config: cfg}, Role: b, Events: b}
		c := &Coordinator{Deps: Deps{Shared: shared, Workers: b}}
		go c.RecordCopyWindows(t.Context())
		for want, leads := range []bool{false, true} {
			b.leads.Store(leads)
			time.Sleep(time.Minute)
			if got := b.records.Load(); got != int64(want) {
				t.Errorf("leads is %v: %d records, want %d", leads, got, want)
			}
		}
	})
}
