package cluster

import (
	"math"
	"time"

	"geomq/broker/server/jsapi"

	"github.com/nats-io/nats-server/v2/server"
)

// Copy is one broker's copy of a stream.
type Copy struct {
	Broker string
	Leads  bool
	// InSync is set if the copy has recently been reported as current.
	InSync bool
	// Behind is the number of writes that it has not yet confirmed to the leader.
	Behind uint64
	// Offline is set if the leader cannot reach it.
	Offline bool
	// Silent is how long an Offline copy has been unreachable.
	Silent time.Duration
}

// Copies returns a stream's copies, the leader's first. A standalone broker has one.
func Copies(info *server.StreamInfo, broker string) []Copy {
	leader := Leader(info, broker)
	var all []Copy
	if leader != "" {
		all = append(all, Copy{Broker: leader, Leads: true, InSync: true})
	}
	if info.Cluster == nil {
		return all
	}
	for _, peer := range info.Cluster.Replicas {
		if peer.Name != leader {
			all = append(all, copyOf(peer, LedFor(info)))
		}
	}
	return all
}

// copyOf converts the report of a leader that has led for ledFor. It relies on the time of the follower's last
// response, because the server's own status can be wrong for up to 90 s after a broker is killed or returns.
func copyOf(peer *server.PeerInfo, ledFor time.Duration) Copy {
	c := Copy{Broker: peer.Name, InSync: peer.Current, Behind: peer.Lag, Silent: peer.Active}
	if peer.Active == 0 { // it has never responded to this leader
		c.Silent = ledFor
	}
	if c.Silent < jsapi.FollowerTimeout {
		c.Silent = 0
		return c
	}
	c.InSync, c.Offline = false, true
	return c
}

// LedFor returns how long the current leader has led a stream, by that broker's clock. For a single copy it is
// unbounded.
func LedFor(info *server.StreamInfo) time.Duration {
	if info.Cluster == nil || info.Cluster.LeaderSince == nil {
		return math.MaxInt64
	}
	return info.TimeStamp.Sub(*info.Cluster.LeaderSince)
}

// Leader returns the server that leads a stream, which is broker if it is standalone.
func Leader(info *server.StreamInfo, broker string) string {
	if info.Cluster != nil {
		return info.Cluster.Leader
	}
	return broker
}
