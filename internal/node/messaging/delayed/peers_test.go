package delayed

import (
	"context"
	"slices"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
)

// fixedRegions implements Regions.
type fixedRegions struct {
	table  states.Table
	silent []geo.Region
}

func (r fixedRegions) States() (states.Table, <-chan struct{}) { return r.table, nil }
func (r fixedRegions) Silent() []geo.Region                    { return slices.Clone(r.silent) }
func (r fixedRegions) SyncDecisions(context.Context)           {}

func TestOnlyRegionsDeclaredDownByAnOperatorAreAbandoned(t *testing.T) {
	for name, c := range map[string]struct {
		forced, stopped bool // state of us-east
		silent, want    []geo.Region
	}{
		"failed over":                      {silent: []geo.Region{"us-east"}},
		"forced, and still answering":      {forced: true, want: []geo.Region{"us-east"}},
		"stopped, and back":                {stopped: true},
		"stopped, and another unreachable": {stopped: true, silent: []geo.Region{"us-east", "ap-south"}, want: []geo.Region{"us-east"}},
	} {
		table := states.Table{"us-east": {Region: "us-east", State: states.Down, StandIn: "eu-west", Forced: c.forced, Stopped: c.stopped}}
		w := &logWorker{
			Log: &logs.Log{Config: configs.Log{Regions: []geo.Region{"us-east", "eu-west", "ap-south"}}},
			scheduler: New(Deps{
				Shared:  &service.Shared{Settings: testkit.FixedSettings{Config: &configs.Config{}}},
				Regions: fixedRegions{table, c.silent},
			}),
		}
		if got := w.quorum().Abandoned; !slices.Equal(got, c.want) {
			t.Errorf("%s: abandoned are %v, want %v", name, got, c.want)
		}
	}
}
