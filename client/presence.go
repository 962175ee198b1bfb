package client

import (
	"context"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"
)

// announceInterval is how often a member announces itself. Its broker forgets it after a minute.
const announceInterval = 10 * time.Second

// announce tells the broker that this connection consumes the group, until ctx ends or the connection is closed. The broker
// reports when the connection closes, so that the region hands the group's logs over at once. It cannot tell that from pull
// requests, which go to the leaders of the log's parts.
func (s *workSession) announce(ctx context.Context, log geo.LogName) {
	nc := s.js.Conn()
	inbox := nc.NewInbox()
	if _, err := nc.Subscribe(inbox, func(*nats.Msg) {}); err != nil {
		return
	}
	subject := "$JS.API.CONSUMER.MSG.NEXT." + string(log) + "." + s.cfg.Group
	for nc.PublishRequest(subject, inbox, []byte(group.AnnounceMember)) == nil && sys.Sleep(ctx, announceInterval) {
	}
}
