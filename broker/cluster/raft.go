package cluster

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
)

// Term returns the local Raft term of a log's stream, or 0 if this broker has no copy or the only one.
func (v *Inventory) Term(h Held) uint64 {
	if v.store != nil {
		return v.store.CopyTerm(h.ID)
	}
	return v.raft(h.group).Term
}

// raft returns this broker's state in a Raft group, or the zero value if it is not a member.
func (v *Inventory) raft(group string) (part server.RaftzGroup) {
	s := v.api.Server()
	if s == nil || group == "" {
		return part
	}
	if status := s.Raftz(&server.RaftzOptions{AccountFilter: datadir.AppAccount, GroupFilter: group}); status != nil {
		part = (*status)[datadir.AppAccount][group]
	}
	return part
}

// hasQuorum reports whether a Raft member has recent evidence of a quorum: a leader from its followers, or a follower
// from its leader. On a busy machine, heartbeats arrive long before API responses.
func hasQuorum(part server.RaftzGroup) bool {
	seen := 1
	for _, peer := range part.Peers {
		if ago, err := time.ParseDuration(peer.LastSeen); err == nil && ago < jsapi.FollowerTimeout {
			seen++
		}
	}
	return part.Leader != "" && seen >= part.QuorumNeeded
}

func groupOf(info *server.StreamInfo) string {
	if info.Cluster == nil {
		return ""
	}
	return info.Cluster.RaftGroup
}
