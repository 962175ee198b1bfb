package groups

import (
	"testing"
	"time"

	"geomq/configs"
	"geomq/dedupe"
	"geomq/geo"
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
		if got := windows.shortest(&configure("us-east", step.local).Logs[0]); got != step.want || len(records) != step.records {
			t.Errorf("%+v: the window is %s after %d records", step, got, len(records))
		}
	}
}
