package jsapi

import (
	"cmp"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
)

// FollowerTimeout is the maximum age of a live follower's last response. Followers respond at least once a second.
const FollowerTimeout = 1500 * time.Millisecond

// IsStreamLeader reports whether a clustered server leads a stream of the logs' account. The server reads its cluster's
// state without a lock, which is safe only once it reports that it is clustered.
func IsStreamLeader(s *server.Server, stream string) bool {
	return s.JetStreamIsClustered() && s.JetStreamIsStreamLeader(datadir.AppAccount, stream)
}

// Assigned reports whether this broker knows that its cluster has placed a copy of a stream on it.
func (c *Client) Assigned(stream string) bool {
	s := c.Server()
	return s != nil && s.JetStreamIsClustered() && s.JetStreamIsStreamAssigned(cmp.Or(c.account, datadir.AppAccount), stream)
}
