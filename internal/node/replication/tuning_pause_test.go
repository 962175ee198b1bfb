package replication

import (
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/testkit"
)

func TestPauseInFailoverRegionReportsDeferral(t *testing.T) {
	cfg := &configs.Config{Region: "eu-west", Logs: []configs.Log{{Name: "ORDERS", Regions: []geo.Region{"us-east", "eu-west"}}}}
	for failoverRegion, deferred := range map[geo.Region]bool{"us-east": false, "ap-south": false, "eu-west": true} {
		tuning := NewTuning(TuningDeps{
			Shared:    &service.Shared{Config: cfg, Settings: testkit.FixedSettings{Config: cfg}, Role: logs.StandaloneRole{}, Features: &lifecycle.Registry{}},
			Decisions: fixedDecisions{"us-east": {Region: "us-east", StandIn: failoverRegion}},
		})
		out, err := tuning.PauseLinks(t.Context(), api.PauseLinksRequest{From: "us-east", To: "eu-west", Seconds: 60, Anyway: true, DryRun: true}, func(api.Step) {})
		if err != nil || strings.Contains(out.Text, "after the failback") != deferred {
			t.Errorf("the failover region of us-east is %s: %q, %v", failoverRegion, out.Text, err)
		}
	}
}

type fixedDecisions states.Table

func (d fixedDecisions) Now() (states.Table, <-chan struct{}) { return states.Table(d), nil }
