package rocketmq

import (
	"slices"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
)

// regionView is what a node knows about the regions a, b and c.
type regionView struct {
	Node
	refusing, silent []geo.Region
	decided          states.Table
}

func (v regionView) Config() *configs.Config {
	return &configs.Config{Regions: []geo.Region{"a", "b", "c"}}
}
func (v regionView) States() states.Table { return v.decided }
func (v regionView) Silent() []geo.Region { return v.silent }

func (v regionView) Refusal(region geo.Region, _ *configs.Log) string {
	if slices.Contains(v.refusing, region) {
		return "it refuses"
	}
	return ""
}

func TestRefusedSendsGoToARegionThatAcceptsThem(t *testing.T) {
	type regions = []geo.Region
	log := &configs.Log{Confirm: configs.Confirm{Regions: 1}}
	suspect := states.Table{"b": {State: states.Suspect}, "c": {State: states.Suspect}}
	for name, c := range map[string]struct {
		view           regionView
		forward, route geo.Region
	}{
		"a accepts":            {regionView{silent: regions{"b", "c"}}, "a", "a"},
		"a refuses":            {regionView{refusing: regions{"a"}}, "b", "b"},
		"b refuses too":        {regionView{refusing: regions{"a", "b"}}, "c", "c"},
		"all refuse":           {regionView{refusing: regions{"a", "b", "c"}}, "a", "a"},
		"b is silent":          {regionView{refusing: regions{"a"}, silent: regions{"b"}}, "c", "c"},
		"b is down":            {regionView{refusing: regions{"a"}, decided: states.Table{"b": {State: states.Down}}}, "c", "c"},
		"a is cut off":         {regionView{refusing: regions{"a"}, silent: regions{"b", "c"}, decided: suspect}, "a", "b"},
		"only a could confirm": {regionView{refusing: regions{"a", "c"}, silent: regions{"b", "c"}}, "a", "a"},
	} {
		forward, route := acceptingRegion(c.view, "a", log, false), acceptingRegion(c.view, "a", log, true)
		if forward != c.forward || route != c.route {
			t.Errorf("%s: sends are forwarded to %s and routed to %s, want %s and %s", name, forward, route, c.forward, c.route)
		}
	}
}
