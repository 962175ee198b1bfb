package jsapi

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
)

// localStreams finds a clustered broker's copies of the streams of the logs' account. A lookup in the server takes five
// locks, so a replicated stream is cached until its Raft node stops, which it does before the stream is closed or
// replaced. The zero value is ready for use.
type localStreams struct {
	cache sync.Map // has a *localStream for each name
}

// localStream is a broker's copy of a stream.
type localStream struct {
	private.Stream
	raft  server.RaftNode // nil for a single copy
	store server.StreamStore

	quorumSeen atomic.Pointer[time.Time] // a quorum has responded at or after this time
}

// led returns a stream that s leads, or nil.
func (l *localStreams) led(s *server.Server, name string) *localStream {
	found := l.find(s, name)
	switch {
	case found == nil:
		return nil
	case found.raft != nil && found.raft.Leader():
		return found
	case found.raft == nil && IsStreamLeader(s, name):
		// A stream that is growing from one copy may have no Raft group yet.
		if cfg, err := found.Config(); err == nil && cfg.Replicas <= 1 {
			return found
		}
	}
	return nil
}

func (l *localStreams) find(s *server.Server, name string) *localStream {
	if cached, ok := l.cache.Load(name); ok && !cached.(*localStream).closed() {
		return cached.(*localStream)
	}
	stream, err := private.StreamOf(s, datadir.AppAccount, name)
	if err != nil {
		return nil
	}
	found := &localStream{Stream: stream}
	if found.raft, err = stream.Raft(); err != nil {
		return nil
	}
	if found.store, err = stream.Store(); err != nil {
		return nil
	}
	if found.raft != nil {
		l.cache.Store(name, found)
	}
	return found
}

// prune releases the streams that have been closed.
func (l *localStreams) prune() {
	for name, cached := range l.cache.Range {
		if cached.(*localStream).closed() {
			l.cache.CompareAndDelete(name, cached)
		}
	}
}

func (s *localStream) closed() bool { return s.raft.State() == server.Closed }

// hasQuorum reports whether a quorum has responded to this leader within FollowerTimeout.
func (s *localStream) hasQuorum() bool {
	if s.raft == nil {
		return true
	}
	if seen := s.quorumSeen.Load(); seen != nil && time.Since(*seen) < FollowerTimeout {
		return true
	}
	responses := []time.Time{time.Now()}
	for _, peer := range s.raft.Peers() {
		if peer.ID != s.raft.ID() {
			responses = append(responses, peer.Last)
		}
	}
	quorum := s.raft.QuorumNeeded()
	if len(responses) < quorum {
		return false
	}
	slices.SortFunc(responses, time.Time.Compare)
	seen := responses[len(responses)-max(quorum, 1)]
	s.quorumSeen.Store(&seen)
	return time.Since(seen) < FollowerTimeout
}

// info returns the info of a stream that the named broker leads, without followers, or nil.
func (s *localStream) info(broker string) *server.StreamInfo {
	info := private.StoreInfo(s.store)
	if info == nil {
		return nil
	}
	var err error
	if info.Config, err = s.Config(); err != nil {
		return nil
	}
	info.Cluster = &server.ClusterInfo{Leader: broker}
	if s.raft != nil {
		info.Cluster.RaftGroup = s.raft.Group()
		info.Cluster.LeaderSince = s.raft.LeaderSince()
		if info.Cluster.LeaderSince == nil {
			return nil
		}
	}
	info.TimeStamp = time.Now().UTC()
	return info
}

// followers identifies the followers only by their Raft IDs.
func (s *localStream) followers() (all []*server.PeerInfo) {
	if s.raft == nil {
		return nil
	}
	for _, peer := range s.raft.Peers() {
		if peer.ID == s.raft.ID() {
			continue
		}
		follower := &server.PeerInfo{Peer: peer.ID, Lag: peer.Lag}
		if !peer.Last.IsZero() {
			follower.Active = time.Since(peer.Last)
		}
		all = append(all, follower)
	}
	return all
}
