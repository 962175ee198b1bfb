package placement

import (
	"slices"
	"testing"
	"time"

	"geomq/broker"
)

// The leader's last report shows all brokers as healthy, so the survivor must use its own connections.
func TestTwoBrokersFailSimultaneously(t *testing.T) {
	held := broker.Held{Role: broker.Origin, Copies: []broker.Copy{{Broker: "a", Leads: true}, {Broker: "b", InSync: true}, {Broker: "c", InSync: true}}}
	alone := func() ([]string, error) { return []string{"c"}, nil }
	if away := unreachableBrokers(held, alone); len(away) > 0 {
		t.Errorf("the leader is reporting, and %q are unreachable", away)
	}
	held.Silent = time.Now().Add(-2 * staleAfter)
	if away := unreachableBrokers(held, alone); !slices.Equal(away, []string{"a", "b"}) {
		t.Errorf("%q are unreachable", away)
	}
}
