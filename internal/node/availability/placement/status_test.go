package placement

import (
	"slices"
	"testing"
	"time"

	"geomq/broker/cluster"
	"geomq/broker/log/logdef"
)

// The leader's last report shows all brokers as healthy, so the survivor must use its own connections.
func TestTwoBrokersFailSimultaneously(t *testing.T) {
	held := cluster.Held{Role: logdef.Origin, Copies: []cluster.Copy{{Broker: "a", Leads: true}, {Broker: "b", InSync: true}, {Broker: "c", InSync: true}}}
	alone := func() ([]string, error) { return []string{"c"}, nil }
	if away := unreachableBrokers(held, alone); len(away) > 0 {
		t.Errorf("the leader is reporting, and %q are unreachable", away)
	}
	held.Silent = time.Now().Add(-2 * staleAfter)
	if away := unreachableBrokers(held, alone); !slices.Equal(away, []string{"a", "b"}) {
		t.Errorf("%q are unreachable", away)
	}
}

func TestSilenceOfABrokerGrowsWithoutALeader(t *testing.T) {
	offline := cluster.Copy{Broker: "b", Offline: true, Silent: 13 * time.Second}
	if got := silence(cluster.Held{}, offline); got != offline.Silent {
		t.Errorf("with a leader, the silence is %s, want %s", got, offline.Silent)
	}
	leaderless := cluster.Held{Silent: time.Now().Add(-time.Minute)}
	if got, want := silence(leaderless, offline), time.Minute+offline.Silent; got < want {
		t.Errorf("a minute after the leader's last report, the silence is %s, want %s", got, want)
	}
}
