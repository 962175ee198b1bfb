package cluster

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// A killed follower is offline long before the server says so. One that is catching up is not, nor is one that has
// returned but that the server still reports as offline.
func TestCopyOfDetectsOfflineFollowers(t *testing.T) {
	for name, c := range map[string]struct {
		peer    server.PeerInfo
		ledFor  time.Duration
		offline bool
	}{
		"in sync":                        {server.PeerInfo{Current: true, Active: time.Second}, time.Hour, false},
		"catches up":                     {server.PeerInfo{Lag: 9, Active: time.Second}, time.Hour, false},
		"was killed":                     {server.PeerInfo{Lag: 9, Active: 2 * time.Second}, time.Hour, true},
		"was killed, nothing is written": {server.PeerInfo{Current: true, Active: 2 * time.Second}, time.Hour, true},
		"is back":                        {server.PeerInfo{Offline: true, Active: time.Second}, time.Hour, false},
		"dead before the leader began":   {server.PeerInfo{Offline: true}, time.Hour, true},
		"has not seen a leader yet":      {server.PeerInfo{}, time.Second, false},
	} {
		if got := copyOf(&c.peer, c.ledFor); got.Offline != c.offline || got.Offline != (got.Silent > 0) || got.Offline && got.InSync {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
