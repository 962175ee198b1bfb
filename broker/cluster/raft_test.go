package cluster

import (
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

// A follower relies on its leader's heartbeats, and a leader on its followers' responses.
func TestHasQuorum(t *testing.T) {
	peers := func(seen ...string) map[string]server.RaftzGroupPeer {
		all := map[string]server.RaftzGroupPeer{}
		for i, ago := range seen {
			all[string(rune('a'+i))] = server.RaftzGroupPeer{LastSeen: ago}
		}
		return all
	}
	for name, c := range map[string]struct {
		part server.RaftzGroup
		want bool
	}{
		"a follower":                  {server.RaftzGroup{Leader: "a", QuorumNeeded: 2, Peers: peers("200ms", "")}, true},
		"a follower of a dead leader": {server.RaftzGroup{Leader: "a", QuorumNeeded: 2, Peers: peers("2s", "")}, false},
		"a leader that lost both":     {server.RaftzGroup{Leader: "c", QuorumNeeded: 2, Peers: peers("9s", "2s")}, false},
		"one that knows of no leader": {server.RaftzGroup{QuorumNeeded: 2, Peers: peers("200ms", "")}, false},
		"one that has no copy":        {server.RaftzGroup{}, false},
	} {
		if got := hasQuorum(c.part); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
