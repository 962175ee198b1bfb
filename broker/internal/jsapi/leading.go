package jsapi

import (
	"iter"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/datadir"
	"geomq/broker/private"
)

// followerTimeout is the maximum age of a live follower's last response. Followers respond four times a second.
const followerTimeout = time.Second

// Leading returns the info of a stream that this clustered broker leads with a recently seen quorum, and otherwise nil.
// It lists no followers. While copies are being moved or added, it has the current placement and replica count instead
// of the requested ones. The result must not be modified.
func (a *Client) Leading(stream string) *server.StreamInfo {
	s := a.Server()
	if a.Standalone || s == nil || !s.JetStreamIsStreamLeader(datadir.AppAccount, stream) {
		return nil
	}
	found, err := private.StreamOf(s, datadir.AppAccount, stream)
	if err != nil {
		return nil
	}
	raft, err := found.Raft()
	if err != nil || raft != nil && !hasMajority(raft) {
		return nil
	}
	store, err := found.Store()
	if err != nil {
		return nil
	}
	info := private.StoreInfo(store)
	if info == nil {
		return nil
	}
	info.TimeStamp, info.Cluster = time.Now().UTC(), &server.ClusterInfo{Leader: s.Name()}
	if info.Config, err = found.Config(); err != nil {
		return nil
	}
	if raft != nil {
		info.Cluster.LeaderSince = raft.LeaderSince()
	}
	if info.Cluster.LeaderSince == nil && (raft != nil || !Led(info)) {
		return nil
	}
	return info
}

// AllLeading yields every non-nil result of Leading.
func (a *Client) AllLeading() iter.Seq[*server.StreamInfo] {
	return func(yield func(*server.StreamInfo) bool) {
		s := a.Server()
		if s == nil {
			return
		}
		names, _ := private.Names(s, datadir.AppAccount) // none before JetStream runs
		for _, name := range names {
			if info := a.Leading(name); info != nil && !yield(info) {
				return
			}
		}
	}
}

func hasMajority(raft server.RaftNode) bool {
	live, self := 0, raft.ID()
	for _, peer := range raft.Peers() {
		if peer.ID == self || time.Since(peer.Last) < followerTimeout {
			live++
		}
	}
	return live >= raft.QuorumNeeded()
}
