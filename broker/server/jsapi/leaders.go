package jsapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/leaderinfo"
	"geomq/geo"
)

// Peers is what a clustered broker knows about the other brokers.
type Peers interface {
	// AnswerBatches reports whether all of them run a leaderinfo.Responder. One that is still starting does not.
	AnswerBatches() bool
	// Leading reports whether one of them has recently reported that it leads a stream.
	Leading(stream string) bool
	// CatchingUp reports whether any broker, including this one, is fetching a copy from its leader.
	CatchingUp() bool
	// NameOf returns the name of the broker with a Raft ID, or "".
	NameOf(id string) string
}

// leaders queries the leaders of streams in batches.
type leaders struct {
	api   *Client
	peers Peers
	view  *leaderinfo.View
}

// ServeBatches makes a clustered broker send and answer batched queries for the streams of the logs' account.
func (c *Client) ServeBatches(broker string, peers Peers) error {
	responder := &leaderinfo.Responder{Broker: broker, Local: c.ledInfo}
	if err := responder.Serve(c.System); err != nil {
		return err
	}
	view, err := leaderinfo.NewView(c.System)
	if err != nil {
		return err
	}
	c.leaders.Store(&leaders{c, peers, view})
	return nil
}

// covers reports whether a stream's leader will answer a batch, once there is one. Only the JetStream API reports that a
// stream does not exist or that its brokers are offline. l may be nil.
func (l *leaders) covers(stream string) bool {
	if l == nil || !l.peers.AnswerBatches() {
		return false
	}
	return l.api.Assigned(stream) || l.peers.Leading(stream)
}

// Assigned reports whether this broker knows that its cluster has placed a copy of a stream on it.
func (c *Client) Assigned(stream string) bool {
	s := c.Server()
	return s != nil && s.JetStreamIsClustered() && s.JetStreamIsStreamAssigned(cmp.Or(c.account, datadir.AppAccount), stream)
}

// batchTimeout is longer than most elections. After it, the JetStream API gets explainTimeout to say why no leader answers.
const (
	batchTimeout   = 3 * time.Second
	explainTimeout = time.Second
)

// info returns a stream's info from its leader, with the errors of StreamInfo.
func (l *leaders) info(ctx context.Context, stream string) (*server.StreamInfo, error) {
	if info := l.query(ctx, stream, batchTimeout); info != nil {
		return info, nil
	}
	if !l.covers(stream) || ctx.Err() != nil {
		return l.api.StreamInfo(ctx, stream)
	}
	explaining, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	var response server.JSApiStreamInfoResponse
	err := l.api.Call(explaining, "STREAM.INFO."+stream, nil, &response)
	if err == nil && Led(response.StreamInfo) {
		return response.StreamInfo, nil
	}
	if err != nil && !Temporary(err) {
		return nil, err
	}
	if info := l.query(ctx, stream, Timeout-batchTimeout-explainTimeout); info != nil {
		return info, nil
	}
	return nil, fmt.Errorf("%w: %s", errNoLeader, stream)
}

// query returns nil if no leader has answered within timeout, or if the stream is no longer covered.
func (l *leaders) query(ctx context.Context, stream string, timeout time.Duration) (found *server.StreamInfo) {
	const recheckInterval = time.Second
	for ; timeout > 0 && found == nil && ctx.Err() == nil && l.covers(stream); timeout -= recheckInterval {
		l.view.Query(ctx, leaderinfo.Query{Streams: []string{stream}, Timeout: recheckInterval}, func(info *server.StreamInfo) { found = info })
	}
	return found
}

// list adds the infos of streams, with their followers, to infos. It returns the streams for which the JetStream API is
// needed. l may be nil.
func (l *leaders) list(ctx context.Context, streams []string, timeout time.Duration, infos map[string]*server.StreamInfo) (others []string) {
	if l == nil || l.peers.CatchingUp() { // Raft considers a follower current while it fetches a copy
		return streams
	}
	var covered []string
	for _, stream := range streams {
		if l.covers(stream) {
			covered = append(covered, stream)
		} else {
			others = append(others, stream)
		}
	}
	l.view.Query(ctx, leaderinfo.Query{Streams: covered, Followers: true, Timeout: timeout}, func(info *server.StreamInfo) {
		if l.describeFollowers(info) {
			infos[info.Config.Name] = info
		} else {
			others = append(others, info.Config.Name)
		}
	})
	// Through the JetStream API, a follower describes a stream without a leader. For a log that is needed only once,
	// because the inventory remembers its state.
	for _, stream := range covered {
		if infos[stream] != nil || slices.Contains(others, stream) {
			continue
		}
		if _, err := geo.ParseCommitLog(stream); err != nil || !l.view.Answered(stream) {
			others = append(others, stream)
		}
	}
	return others
}

// describeFollowers completes the followers in info as the JetStream API would. It returns false while copies are being
// added or removed, or if a follower is unknown.
func (l *leaders) describeFollowers(info *server.StreamInfo) bool {
	followers := info.Cluster.Replicas
	for _, f := range followers {
		f.Name = l.peers.NameOf(f.Peer)
		if f.Name == "" {
			return false
		}
		f.Current = f.Lag == 0
		f.Offline = f.Active == 0 || f.Active >= FollowerTimeout
	}
	slices.SortFunc(followers, func(a, b *server.PeerInfo) int { return strings.Compare(a.Name, b.Name) })
	return len(followers) == info.Config.Replicas-1
}
