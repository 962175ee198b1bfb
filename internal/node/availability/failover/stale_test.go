package failover

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/geo/wan"
	"geomq/internal/node/service"
	"geomq/internal/node/service/diskstall"
	"geomq/internal/node/service/logs"
)

type manualClock struct{ now time.Duration }

func (c *manualClock) Now() time.Duration { return c.now }

// noRefusals is the Availability of a deployment whose logs all work.
type noRefusals struct{}

func (noRefusals) Refused() []geo.LogName            { return nil }
func (noRefusals) Observe(geo.Region, []geo.LogName) {}
func (noRefusals) Regression(geo.Region) string      { return "" }

// newFailoverRegion returns a controller of us-east that has just started and read that it has taken over from eu-west.
func newFailoverRegion(t *testing.T) (*Controller, *manualClock) {
	registry, c := twoRegionRegistry(t), &manualClock{}
	ctrl := New(Deps{
		Shared:   &service.Shared{Config: registry.File(), Stall: diskstall.New(diskstall.Config{}), Gate: logs.NewGate(), Role: logs.StandaloneRole{}},
		Settings: fixedSettings{registry.File()}, Decisions: &Decisions{}, Registry: registry, Availability: noRefusals{},
	})
	ctrl.evaluator = newEvaluator(ctrl, c)
	ctrl.evaluator.step(states.Decided{Standing: states.Decision{Region: "eu-west", State: states.Down, StandIn: "us-east", Term: 1}})
	return ctrl, c
}

func TestFailoverIsConfirmedAgainAfterStartOrStall(t *testing.T) {
	ctrl, c := newFailoverRegion(t)
	expect := func(when string, after time.Duration, want states.State) {
		t.Helper()
		for end := c.now + after; c.now < end; c.now += tickInterval {
			ctrl.evaluator.tick()
		}
		if table, _ := ctrl.States(); table.Of("eu-west").State != want {
			t.Errorf("%s: %s, want %s", when, table.Of("eu-west"), want)
		}
	}
	expect("before eu-west had time to answer", 5*time.Second, states.Returning)
	expect("once eu-west counts as unreachable", 15*time.Second, states.Down)
	c.now += time.Minute
	expect("after a stall", 0, states.Returning)
	expect("when eu-west is still unreachable", 3*time.Second, states.Down)
	ctrl.evaluator.step(states.Seen{From: "eu-west"})
	expect("when a link receives from eu-west", 0, states.Returning)
	ctrl.evaluator.step(states.Reported{From: "eu-west", Sight: states.HealthReport{Term: 1}})
	expect("when eu-west confirms the decision", 0, states.Down)
}

type unreachable struct{ service.Network }

func (unreachable) Path(geo.Region) wan.Path { return wan.Path{} }

func (unreachable) Ask(context.Context, geo.Region, []byte) ([]byte, error) {
	return nil, context.DeadlineExceeded
}

func TestSyncDecisionsWaitsAfterAFailedRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctrl, c := newFailoverRegion(t)
		ctrl.Network = unreachable{}
		for ; c.now < 5*time.Second; c.now += tickInterval {
			ctrl.evaluator.tick()
		}
		done := make(chan struct{}, 1)
		go func() {
			ctrl.SyncDecisions(t.Context())
			done <- struct{}{}
		}()
		if synctest.Wait(); len(done) > 0 {
			t.Error("SyncDecisions returned although eu-west has neither answered nor been found unreachable")
		}
		ctrl.evaluator.step(states.Reported{From: "eu-west"})
		<-done
	})
}

func TestMessagesCarryDecisions(t *testing.T) {
	ctrl, _ := newFailoverRegion(t)
	failback := states.Table{"eu-west": {Region: "eu-west", State: states.Up, StandIn: "eu-west", Term: 2}}
	exchange := func(m Message) (answer Message) {
		text, _ := json.Marshal(m)
		if err := json.Unmarshal(ctrl.Handle(text, nil), &answer); err != nil {
			t.Fatal(err)
		}
		return answer
	}
	if got := exchange(Message{Region: "unknown", Decisions: failback}).Decisions["eu-west"]; got.Term != 1 {
		t.Errorf("after a message from outside the deployment: %s", got)
	}
	exchange(Message{Region: "eu-west", Decisions: failback})
	if got := ctrl.Decisions.Of("eu-west"); got.State != states.Up {
		t.Errorf("after a message with the failback: %s", got)
	}
}
