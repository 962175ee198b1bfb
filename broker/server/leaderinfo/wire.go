package leaderinfo

import (
	"encoding/json"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// subject is in the system account, which has no clients.
const subject = "$GEOMQ.INFO"

// maxConfigs limits a cache of configurations. Those of removed streams are evicted only when it is full.
const maxConfigs = 1 << 15

// request is a batch of queries.
type request struct {
	Seq uint64 `json:"seq"`
	// Streams has the hash of each stream's configuration in the sender's View, or 0.
	Streams   map[string]uint64 `json:"streams"`
	Followers bool              `json:"followers,omitempty"`
}

// response answers some of the queries of a request.
type response struct {
	Seq       uint64        `json:"seq"`
	Broker    string        `json:"broker"`
	Followers bool          `json:"followers,omitempty"`
	Streams   []streamState `json:"streams"`
}

// streamState is a compact server.StreamInfo.
type streamState struct {
	Name   string          `json:"n"`
	Hash   uint64          `json:"h"`
	Config json.RawMessage `json:"c,omitempty"`

	Created     unixTime   `json:"cr,omitempty"`
	At          unixTime   `json:"at"`
	Group       string     `json:"g,omitempty"`
	LeaderSince unixTime   `json:"ls,omitempty"`
	Followers   []follower `json:"fo,omitempty"`

	First     uint64   `json:"f,omitempty"`
	Last      uint64   `json:"l,omitempty"`
	FirstTime unixTime `json:"ft,omitempty"`
	LastTime  unixTime `json:"lt,omitempty"`
	Msgs      uint64   `json:"m,omitempty"`
	Bytes     uint64   `json:"b,omitempty"`
	Subjects  int      `json:"s,omitempty"`
	Deleted   int      `json:"d,omitempty"`
	Consumers int      `json:"co,omitempty"`
}

type follower struct {
	ID     string        `json:"i"`
	Active time.Duration `json:"a,omitempty"`
	Lag    uint64        `json:"l,omitempty"`
}

// unixTime is a time in nanoseconds since 1970, or 0 for the zero time.
type unixTime int64

func toUnix(t time.Time) unixTime {
	if t.IsZero() {
		return 0
	}
	return unixTime(t.UnixNano())
}

func (t unixTime) time() time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.Unix(0, int64(t)).UTC()
}

func stateOf(info *server.StreamInfo) streamState {
	state := &info.State
	s := streamState{
		Name: info.Config.Name, Created: toUnix(info.Created), At: toUnix(info.TimeStamp), Group: info.Cluster.RaftGroup,
		First: state.FirstSeq, Last: state.LastSeq, FirstTime: toUnix(state.FirstTime), LastTime: toUnix(state.LastTime),
		Msgs: state.Msgs, Bytes: state.Bytes, Subjects: state.NumSubjects, Deleted: state.NumDeleted, Consumers: state.Consumers,
	}
	if since := info.Cluster.LeaderSince; since != nil {
		s.LeaderSince = toUnix(*since)
	}
	for _, peer := range info.Cluster.Replicas {
		s.Followers = append(s.Followers, follower{peer.Peer, peer.Active, peer.Lag})
	}
	return s
}

func (s *streamState) info(leader string, cfg *server.StreamConfig) *server.StreamInfo {
	cluster := &server.ClusterInfo{Leader: leader, RaftGroup: s.Group}
	if s.LeaderSince != 0 {
		cluster.LeaderSince = new(s.LeaderSince.time())
	}
	for _, f := range s.Followers {
		cluster.Replicas = append(cluster.Replicas, &server.PeerInfo{Peer: f.ID, Active: f.Active, Lag: f.Lag})
	}
	state := server.StreamState{
		FirstSeq: s.First, LastSeq: s.Last, FirstTime: s.FirstTime.time(), LastTime: s.LastTime.time(),
		Msgs: s.Msgs, Bytes: s.Bytes, NumSubjects: s.Subjects, NumDeleted: s.Deleted, Consumers: s.Consumers,
	}
	return &server.StreamInfo{Config: *cfg, Created: s.Created.time(), TimeStamp: s.At.time(), Cluster: cluster, State: state}
}
