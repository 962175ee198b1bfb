package failover

import (
	"slices"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/geo/lease"
	"geomq/geo/states"
	"geomq/internal/node/service"
	"geomq/internal/node/service/diskstall"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// twoRegionRegistry returns the registry of us-east in a deployment with eu-west.
func twoRegionRegistry(t *testing.T) *Registry {
	t.Helper()
	file := configs.Defaults()
	file.Region, file.Regions, file.Data = "us-east", []geo.Region{"us-east", "eu-west"}, t.TempDir()
	file.FillDefaults()
	registry, err := OpenRegistry(&file)
	if err != nil {
		t.Fatal(err)
	}
	return registry
}

// Nodes that did not run the drain learn of it from the control log, and must close their logs even if they missed the
// draining state, or have restarted since.
func TestDrainedRegionIsClosedOnAllNodes(t *testing.T) {
	registry := twoRegionRegistry(t)
	drainedAt := time.Now().Add(-time.Minute)
	nodes := fakeNodes{{Started: drainedAt.Add(time.Second)}, {Started: drainedAt.Add(-time.Second)}}
	ctrl := &Controller{
		Deps: Deps{
			Shared:   &service.Shared{Config: registry.File(), Gate: logs.NewGate(), Started: time.Now(), Stall: diskstall.New(diskstall.Config{})},
			Settings: fixedSettings{registry.File()}, Decisions: &Decisions{}, Registry: registry, Nodes: nodes,
		},
		deciders: map[geo.Region]*decider{"us-east": {}, "eu-west": {}},
	}
	ctrl.evaluator = newEvaluator(ctrl, lease.BootClock())
	ctrl.evaluator.step(states.Decided{Standing: states.Decision{Region: "us-east", State: states.Drained, StandIn: "eu-west", Term: 2, Since: drainedAt}})
	if !ctrl.Drained() || ctrl.Gate.Why() == "" {
		t.Errorf("producers are admitted: %s", ctrl.Decisions.Of("us-east"))
	}
	ctrl.evaluator.tick()
	if now := ctrl.Decisions.Of("us-east"); now.State != states.Drained || ctrl.Gate.Why() == "" {
		t.Errorf("the region reclaims its work: %s", now)
	}
	ctrl.Nodes = nodes[:1]
	if ctrl.Drained() {
		t.Error("the region stays drained after all of its running nodes have restarted")
	}
	ctrl.Nodes = nodes
	ctrl.evaluator.abandon()
	if ctrl.Drained() || ctrl.Gate.Why() != "" {
		t.Errorf("a cancelled drain keeps the logs closed: %s", ctrl.Gate.Why())
	}
}

// Other regions do not wait for a paused replica.
func TestPausedReplicaIsDistinguishedFromLagging(t *testing.T) {
	copyOf := func(name geo.LogName, origin geo.Region) *logs.Log {
		id := geo.CommitLog{Log: name, Origin: origin}
		l := &logs.Log{ID: id, Config: configs.Log{Regions: []geo.Region{origin}}, Link: mirror.NewLink(mirror.LinkConfig{Log: id, Holders: []geo.Region{origin}})}
		l.Leads.Store(true)
		return l
	}
	all := []*logs.Log{copyOf("ORDERS", "us-east"), copyOf("AUDIT", "us-east"), copyOf("ORDERS", "eu-west"), copyOf("AUDIT", "eu-west")}
	ctrl := &Controller{evaluator: new(evaluator), Deps: Deps{
		Shared:   &service.Shared{},
		Settings: fixedSettings{&configs.Config{}}, Readiness: alwaysReady{},
		Workers: fakeWorkers{logs: all, paused: func(l *logs.Log) bool { return l.ID.Origin == "us-east" || l.ID.Log == "AUDIT" }},
	}}
	ctrl.observe()
	if own := ctrl.evaluator.own; !slices.Equal(own.Behind, []geo.Region{"us-east", "eu-west"}) || !slices.Equal(own.Paused, []geo.Region{"us-east"}) {
		t.Errorf("%+v", own)
	}
}

// This holds from a node's first moment. A region that has not joined would get no failover.
func TestNoRegionIsUpBeforeItHasJoined(t *testing.T) {
	registry := twoRegionRegistry(t)
	ctrl := New(Deps{
		Shared:   &service.Shared{Config: registry.File()},
		Settings: fixedSettings{registry.File()}, Decisions: &Decisions{}, Registry: registry,
	})
	for _, region := range ctrl.Config.Regions {
		if s := ctrl.Decisions.Of(region); s.State != states.Joining {
			t.Error(s)
		}
	}
}

type fakeNodes []gossip.Node

func (nodes fakeNodes) Region(geo.Region) []gossip.Node { return nodes }

type alwaysReady struct{}

func (alwaysReady) Unready() error { return nil }
