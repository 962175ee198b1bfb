package rocketmq

import (
	"context"

	"github.com/nats-io/nats.go"

	"geomq/geo/users"
)

// remoteNode delivers all messages through the connection, as another broker of a cluster does.
type remoteNode struct{ Node }

func (remoteNode) Team(string) *users.Team { return nil }

func (remoteNode) BindInbox(string, func(_, _ string, _, _ []byte)) (string, func()) {
	return nats.NewInbox(), func() {}
}

func sessionOn(nc *nats.Conn) *session {
	return &session{server: &Server{cfg: Config{Node: remoteNode{}}}, nc: nc}
}

// Pull makes one pull request as a member of a group does, and passes on the offset and reply subject of each delivery.
// It serves tests with a node, which imports this package.
func Pull(ctx context.Context, nc *nats.Conn, stream, group string, receive func(offset uint64, reply string)) error {
	s := sessionOn(nc)
	request := pullRequest{Batch: minFetchBatch, MaxBytes: fetchBytes, Expires: fetchWait, Packed: true}
	return s.pull(ctx, stream, group, request, func(d *delivery, _ bool) { receive(d.offset, d.reply) })
}
