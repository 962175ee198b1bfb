package copies

import (
	"slices"
	"testing"
	"time"

	"geomq/broker"
)

// TestTwoBrokersDieAtOnce: by the leader's last word all were well. The one that is left goes by its connections.
func TestTwoBrokersDieAtOnce(t *testing.T) {
	held := broker.Held{Role: broker.Origin, Copies: []broker.Copy{{Broker: "a", Leads: true}, {Broker: "b", InSync: true}, {Broker: "c", InSync: true}}}
	alone := func() ([]string, error) { return []string{"c"}, nil }
	if away := awayOf(held, alone); len(away) > 0 {
		t.Errorf("its leader speaks, and %q are away", away)
	}
	held.Silent = time.Now().Add(-2 * silenceShown)
	if away := awayOf(held, alone); !slices.Equal(away, []string{"a", "b"}) {
		t.Errorf("%q are away", away)
	}
}
