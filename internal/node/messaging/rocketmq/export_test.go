package rocketmq

import (
	"context"

	"github.com/nats-io/nats.go"
)

// Pull makes one pull request as a member of a group does, and passes on the offset and reply subject of each delivery.
// It serves tests with a node, which imports this package.
func Pull(ctx context.Context, nc *nats.Conn, stream, group string, receive func(offset uint64, reply string)) error {
	s := &session{nc: nc}
	request := pullRequest{Batch: minFetchBatch, MaxBytes: fetchBytes, Expires: fetchWait, Packed: true}
	return s.pull(ctx, stream, group, request, func(d *delivery, _ bool) { receive(d.offset, d.reply) })
}
