package failover

import (
	"slices"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/lease"
	"geomq/geo/states"
	"geomq/internal/logs"
	"geomq/mirror"
)

// placesOfTwo returns the registry of us-east in a deployment with eu-west.
func placesOfTwo(t *testing.T) *Registry {
	t.Helper()
	file := configs.Defaults()
	file.Region, file.Regions, file.Data = "us-east", []geo.Region{"us-east", "eu-west"}, t.TempDir()
	file.FillDefaults()
	register, err := OpenRegistry(&file)
	if err != nil {
		t.Fatal(err)
	}
	return register
}

// Nodes that did not run the drain learn of it from the control log, and must close their logs even if they missed the
// draining state.
func TestDrainedRegionIsClosedOnAllNodes(t *testing.T) {
	register := placesOfTwo(t)
	k := &Controller{
		Deps:     Deps{Config: register.Begin(), Decisions: &Decisions{}, Places: register, Gate: logs.NewGate(), Started: time.Now()},
		deciders: map[geo.Region]*decider{"us-east": {}, "eu-west": {}},
	}
	k.evaluator = newEvaluator(k, lease.BootClock())
	k.evaluator.step(states.Decided{Standing: states.Decision{Region: "us-east", State: states.Drained, StandIn: "eu-west", Term: 2, Since: time.Now()}})
	if !k.Drained() || k.Gate.Why() == "" {
		t.Errorf("producers are admitted: %s", k.Decisions.Of("us-east"))
	}
	k.evaluator.tick()
	if now := k.Decisions.Of("us-east"); now.State != states.Drained || k.Gate.Why() == "" {
		t.Errorf("the region reclaims its work: %s", now)
	}
	k.evaluator.abandon()
	if k.Drained() || k.Gate.Why() != "" {
		t.Errorf("a cancelled drain keeps the logs closed: %s", k.Gate.Why())
	}
}

// Other regions do not wait for a paused replica.
func TestPausedReplicaIsDistinguishedFromLagging(t *testing.T) {
	copyOf := func(name geo.LogName, origin geo.Region) *logs.Log {
		id := geo.CommitLog{Log: name, Origin: origin}
		l := &logs.Log{ID: id, Link: mirror.NewLink(mirror.LinkConfig{Log: id, Holders: []geo.Region{origin}})}
		l.Leads.Store(true)
		return l
	}
	all := []*logs.Log{copyOf("ORDERS", "us-east"), copyOf("AUDIT", "us-east"), copyOf("ORDERS", "eu-west"), copyOf("AUDIT", "eu-west")}
	k := &Controller{evaluator: new(evaluator), Deps: Deps{
		Readiness: alwaysReady{},
		Workers:   fakeWorkers{logs: all, paused: func(l *logs.Log) bool { return l.ID.Origin == "us-east" || l.ID.Log == "AUDIT" }},
	}}
	k.observe()
	if own := k.evaluator.own; !slices.Equal(own.Behind, []geo.Region{"us-east", "eu-west"}) || !slices.Equal(own.Paused, []geo.Region{"us-east"}) {
		t.Errorf("%+v", own)
	}
}

// This holds from a node's first moment. A region that has not joined would get no failover.
func TestNoRegionIsUpBeforeItHasJoined(t *testing.T) {
	register := placesOfTwo(t)
	k := New(Deps{Config: register.Begin(), Decisions: &Decisions{}, Places: register})
	for _, region := range k.Config.Regions {
		if s := k.Decisions.Of(region); s.State != states.Joining {
			t.Error(s)
		}
	}
}

type alwaysReady struct{}

func (alwaysReady) Unready() error { return nil }
