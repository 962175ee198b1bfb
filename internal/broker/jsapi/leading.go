package jsapi

import (
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/internal/broker/datadir"
	"geomq/internal/broker/private"
)

// FollowerTimeout is the maximum age of a live follower's last response. Followers respond at least once a second.
const FollowerTimeout = 1500 * time.Millisecond

// ledInfo returns the info of a stream that this clustered broker leads, and otherwise nil. It identifies followers only
// by their Raft IDs. While copies are being moved, it has the current placement instead of the requested one.
func (c *Client) ledInfo(stream string) *server.StreamInfo {
	found, raft, store := c.led(stream)
	if store == nil {
		return nil
	}
	info := private.StoreInfo(store)
	if info == nil {
		return nil
	}
	var err error
	if info.Config, err = found.Config(); err != nil {
		return nil
	}
	info.Cluster = &server.ClusterInfo{Leader: c.Server().Name()}
	if raft != nil {
		info.Cluster.RaftGroup = raft.Group()
		info.Cluster.LeaderSince = raft.LeaderSince()
		info.Cluster.Replicas = followers(raft)
	}
	if info.Cluster.LeaderSince == nil && (raft != nil || !Led(info)) {
		return nil
	}
	info.TimeStamp = time.Now().UTC()
	return info
}

func followers(leader server.RaftNode) (all []*server.PeerInfo) {
	for _, peer := range leader.Peers() {
		if peer.ID == leader.ID() {
			continue
		}
		follower := &server.PeerInfo{Peer: peer.ID, Current: peer.Current, Lag: peer.Lag}
		if !peer.Last.IsZero() {
			follower.Active = time.Since(peer.Last)
		}
		all = append(all, follower)
	}
	return all
}

// led looks up a stream that this clustered broker leads. Otherwise store is nil.
func (c *Client) led(stream string) (found private.Stream, raft server.RaftNode, store server.StreamStore) {
	s := c.Server()
	if c.Standalone || s == nil || !s.JetStreamIsStreamLeader(datadir.AppAccount, stream) {
		return found, nil, nil
	}
	found, err := private.StreamOf(s, datadir.AppAccount, stream)
	if err == nil {
		raft, err = found.Raft()
	}
	if err != nil {
		return found, raft, nil
	}
	if raft == nil || raft.Leader() {
		store, _ = found.Store()
	}
	return found, raft, store
}

// ledWithQuorum is like led, but also requires a recently seen quorum.
func (c *Client) ledWithQuorum(stream string) (private.Stream, server.StreamStore) {
	found, raft, store := c.led(stream)
	if store == nil {
		return found, nil
	}
	if raft == nil {
		// A stream that is growing from one copy may have no Raft group yet.
		if cfg, err := found.Config(); err != nil || cfg.Replicas > 1 {
			return found, nil
		}
	} else if !hasMajority(raft) {
		return found, nil
	}
	return found, store
}

// LedEnds returns the last offsets of the logs that this broker leads with a recently seen quorum, by stream name.
func (c *Client) LedEnds(isLog func(*server.StreamConfig) bool) map[string]geo.Offset {
	ends := map[string]geo.Offset{}
	names, _ := private.Names(c.Server(), datadir.AppAccount) // none before JetStream runs
	var cfg server.StreamConfig
	for _, name := range names {
		if strings.HasPrefix(name, SealsPrefix) {
			continue
		}
		found, store := c.ledWithQuorum(name)
		if store == nil {
			continue
		}
		if cfg, _ = found.Config(); isLog(&cfg) {
			ends[name] = private.EndOf(store)
		}
	}
	return ends
}

// CursorsStream holds the state of the cursors of all consumer groups in a region.
const CursorsStream = "GEOMQ-CURSORS"

// SealsPrefix starts the name of every seal stream.
const SealsPrefix = "GEOMQ-SEALS-"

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
	if !c.Standalone && !s.JetStreamIsStreamLeader(datadir.AppAccount, stream) {
		if raft, _ := found.Raft(); raft == nil || raft.Leaderless() || !raft.Healthy() {
			return private.Copy{}, false
		}
	}
	local, err := found.Copy()
	return local, err == nil
}

func hasMajority(raft server.RaftNode) bool {
	live, self := 0, raft.ID()
	for _, peer := range raft.Peers() {
		if peer.ID == self || time.Since(peer.Last) < FollowerTimeout {
			live++
		}
	}
	return live >= raft.QuorumNeeded()
}
