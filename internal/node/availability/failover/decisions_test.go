package failover

import (
	"testing"

	"geomq/geo/states"
)

func TestOlderDecisionIsIgnored(t *testing.T) {
	var d Decisions
	before, changed := d.Now()
	d.Apply(states.Decision{Region: "us-east", State: states.Down, Term: 2, StandIn: "eu-west"})
	select {
	case <-changed:
	default:
		t.Fatal("the change is not signalled")
	}
	after, changed := d.Now()
	d.Apply(states.Decision{Region: "us-east", State: states.Up, Term: 1, StandIn: "us-east"})
	select {
	case <-changed:
		t.Error("an old decision is signalled as a change")
	default:
	}
	if before.Of("us-east").State != states.Up || after.Of("us-east").StandIn != "eu-west" {
		t.Errorf("before %+v, after %+v", before, after)
	}
}
