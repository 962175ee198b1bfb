package jsapi

import (
	"cmp"
	"time"

	"geomq/broker/server/datadir"
)

// FollowerTimeout is the maximum age of a live follower's last response. Followers respond at least once a second.
const FollowerTimeout = 1500 * time.Millisecond

// Assigned reports whether this broker knows that its cluster has placed a copy of a stream on it.
func (c *Client) Assigned(stream string) bool {
	s := c.Server()
	return s != nil && s.JetStreamIsClustered() && s.JetStreamIsStreamAssigned(cmp.Or(c.account, datadir.AppAccount), stream)
}
