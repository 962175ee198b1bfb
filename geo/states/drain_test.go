package states

import (
	"errors"
	"testing"
	"time"

	"geomq/geo"
)

// TestDrainTarget expects a serving region if there is one. Of regions that drain at once, the first by name waits, and
// the others yield.
func TestDrainTarget(t *testing.T) {
	for _, c := range []struct {
		name           string
		self           geo.Region
		eu, ap, us     State
		silent, target geo.Region
		yields         bool
	}{
		{name: "the next one serves", self: "us-east", eu: Up, ap: Up, us: Draining, target: "eu-west"},
		{name: "the next one is being drained", self: "us-east", eu: Draining, ap: Up, us: Draining, target: "ap-south"},
		{name: "the next one was drained", self: "us-east", eu: Drained, ap: Up, us: Draining, target: "ap-south"},
		{name: "two at once, and the first by name", self: "eu-west", eu: Draining, ap: Drained, us: Draining},
		{name: "two at once, and the second by name", self: "us-east", eu: Draining, ap: Drained, us: Draining, yields: true},
		{name: "three at once, and the second by name", self: "eu-west", eu: Draining, ap: Draining, us: Draining, yields: true},
		{name: "all others were drained", self: "us-east", eu: Drained, ap: Drained, us: Draining, yields: true},
		{name: "the other draining region is unreachable", self: "eu-west", eu: Draining, ap: Drained, us: Draining, silent: "us-east", yields: true},
	} {
		m := New(Config{Self: c.self, Regions: all[:3]}, 0)
		for now := time.Duration(0); now < 20*time.Second; now += time.Second {
			for region, state := range map[geo.Region]State{"us-east": c.us, "eu-west": c.eu, "ap-south": c.ap} {
				m.Step(now, Decided{Decision{Region: region, State: state, Term: 1, StandIn: region}})
				if region != c.silent && region != c.self {
					m.Step(now, Reported{From: region})
				}
			}
		}
		target, err := m.DrainTarget()
		if target != c.target || errors.Is(err, ErrNoSuccessor) != c.yields {
			t.Errorf("%s: %q, %v", c.name, target, err)
		}
	}
}
