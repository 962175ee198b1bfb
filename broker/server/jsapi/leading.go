package jsapi

import (
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
	"geomq/geo"
)

// FollowerTimeout is the maximum age of a live follower's last response. Followers respond at least once a second.
const FollowerTimeout = 1500 * time.Millisecond

// IsStreamLeader reports whether a clustered server leads a stream of the logs' account. The server reads its cluster's
// state without a lock, which is safe only once it reports that it is clustered.
func IsStreamLeader(s *server.Server, stream string) bool {
	return s.JetStreamIsClustered() && s.JetStreamIsStreamLeader(datadir.AppAccount, stream)
}

// led returns a stream that this clustered broker leads, or nil.
func (c *Client) led(stream string) *localStream {
	s := c.Server()
	if c.Standalone || s == nil {
		return nil
	}
	return c.local.led(s, stream)
}

// ledInfo returns the info of a stream that this clustered broker leads, or nil. While copies are being moved, it has the
// current placement instead of the requested one.
func (c *Client) ledInfo(stream string, withFollowers bool) *server.StreamInfo {
	found := c.led(stream)
	if found == nil {
		return nil
	}
	info := found.info(c.Server().Name())
	if info != nil && withFollowers {
		info.Cluster.Replicas = found.followers()
	}
	return info
}

// LocalLogs returns the names of the logs of which this broker has a copy.
func (c *Client) LocalLogs(isLog func(*server.StreamConfig) bool) []string {
	c.local.prune()
	s := c.Server()
	names, _ := private.Names(s, datadir.AppAccount) // none before JetStream runs
	var cfg server.StreamConfig
	return slices.DeleteFunc(names, func(name string) bool {
		if strings.HasPrefix(name, SealsPrefix) {
			return true
		}
		found := c.local.find(s, name)
		if found == nil {
			return true
		}
		cfg, _ = found.Config()
		return !isLog(&cfg)
	})
}

// LedEnds returns the last offsets of those streams that this broker leads with a recently seen quorum.
func (c *Client) LedEnds(streams []string) map[string]geo.Offset {
	ends := make(map[string]geo.Offset, len(streams)/2)
	var state server.StreamState
	for _, name := range streams {
		if store := c.leaderStore(name); store != nil {
			store.FastState(&state)
			ends[name] = geo.Offset(state.LastSeq)
		}
	}
	return ends
}

// LocalCopy returns this broker's copy of a stream, if it is the leader's or follows a live leader. A follower has only
// committed messages, but may lag or be corrupt, so a message that it does not have may still exist.
func (c *Client) LocalCopy(stream string) (private.Copy, bool) {
	s := c.Server()
	if s == nil {
		return private.Copy{}, false
	}
	found, err := private.StreamOf(s, datadir.AppAccount, stream)
	if err != nil {
		return private.Copy{}, false
	}
	if !c.Standalone && !IsStreamLeader(s, stream) {
		if raft, _ := found.Raft(); raft == nil || raft.Leaderless() || !raft.Healthy() {
			return private.Copy{}, false
		}
	}
	local, err := found.Copy()
	return local, err == nil
}
