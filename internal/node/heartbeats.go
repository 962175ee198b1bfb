package node

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/rpc"
	"geomq/geo"
)

// Any broker of a cluster may get an origin's query, but only the leader of the replica runs its link, and has its heartbeats.
const (
	// heardPrefix is followed by the name of a broker. The request is the name of a stream, and the reply a *heartbeatAge.
	heardPrefix  = "geomq.heard."
	heardTimeout = 500 * time.Millisecond
	// maxHeardRequests limits the concurrent requests. A region that recovers causes one for each log.
	maxHeardRequests = 1024
)

// heartbeatAge is a heartbeat with its age, because the clocks of two brokers may differ.
type heartbeatAge struct {
	Heartbeat geo.LastHeartbeat
	Age       time.Duration
}

// lastHeartbeat returns the last heartbeat from the origin of another region's log, or nil. It asks the replica's leader only for an
// origin that is recovering.
func (s *responder) lastHeartbeat(ctx context.Context, id geo.CommitLog, recovering bool) *geo.LastHeartbeat {
	leader, _ := s.shared.Role.StreamLeader(s.shared.Broker, id)
	if !recovering || !s.shared.Role.SharesStreams() || leader == "" || leader == s.shared.Broker.Name() {
		return s.ownHeartbeat(id)
	}
	heard, err := rpc.Call[*heartbeatAge](ctx, s.shared.Broker.Conn(), heardPrefix+leader, id.Stream(), heardTimeout)
	if err != nil || heard == nil { // the origin then assumes the largest growth
		return s.ownHeartbeat(id)
	}
	heard.Heartbeat.At = time.Now().Add(-heard.Age)
	return &heard.Heartbeat
}

func (s *responder) ownHeartbeat(id geo.CommitLog) *geo.LastHeartbeat {
	if w := s.workers.of(id); w != nil && !w.IsOwn() {
		link := w.Link.Status()
		return link.LastHeartbeat()
	}
	return nil
}

// serveHeartbeats answers the requests of lastHeartbeat until ctx is cancelled. It returns at once.
func (s *responder) serveHeartbeats(ctx context.Context) error {
	return rpc.Serve(ctx, s.shared.Broker.Conn(), heardPrefix+s.shared.Broker.Name(), maxHeardRequests, func(msg *nats.Msg, stream string) {
		var reply *heartbeatAge
		id, _ := geo.ParseCommitLog(stream) // no worker has the zero value
		if heard := s.ownHeartbeat(id); heard != nil {
			reply = &heartbeatAge{Heartbeat: *heard, Age: time.Since(heard.At)}
		}
		rpc.Reply(msg, reply)
	})
}
