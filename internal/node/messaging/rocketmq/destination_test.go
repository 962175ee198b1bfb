package rocketmq

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/geo/states"
)

// regionView is what a node knows about the regions a, b and c.
type regionView struct {
	Node
	refusing, silent []geo.Region
	decided          states.Table
}

func (v regionView) Config() *configs.Config {
	cfg := &configs.Config{Regions: []geo.Region{"a", "b", "c"}}
	cfg.Failover.HomeAfter = time.Minute
	return cfg
}
func (v regionView) States() states.Table { return v.decided }
func (v regionView) Silent() []geo.Region { return v.silent }

func (v regionView) Refusal(region geo.Region, _ *configs.Log) string {
	if slices.Contains(v.refusing, region) {
		return "it refuses"
	}
	return ""
}

func serverWith(view regionView, listening ...geo.Region) *Server {
	s := &Server{cfg: Config{Node: view}}
	for _, region := range listening {
		s.routes.update([]gossip.Node{{Region: region, RocketMQ: string(region)}})
	}
	return s
}

func TestSendsAreDivertedToAListenerUntilTheirRegionIsStable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serverWith(regionView{refusing: []geo.Region{"a"}}, "a", "c")
		for i, want := range []geo.Region{"c", "c", "a"} {
			if got := s.acceptingRegion("a", &configs.Log{}, false); got != want {
				t.Errorf("after %d s, sends go to %s, want %s", 40*i, got, want)
			}
			s.cfg.Node = regionView{}
			time.Sleep(40 * time.Second)
		}
	})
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
		s := serverWith(c.view, "a", "b", "c")
		forward, route := s.acceptingRegion("a", log, false), s.acceptingRegion("a", log, true)
		if forward != c.forward || route != c.route {
			t.Errorf("%s: sends are forwarded to %s and routed to %s, want %s and %s", name, forward, route, c.forward, c.route)
		}
	}
}
