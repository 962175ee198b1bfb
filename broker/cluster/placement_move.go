package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
)

// MoveCopy moves one copy of a log between brokers and waits until it is complete. Producers and readers continue
// meanwhile, and the number of copies never drops. Repeat it after an error or a crash.
func (l *Placement) MoveCopy(ctx context.Context, from, to string) error {
	err := l.moveCopy(ctx, l.cfg.ID.Stream(), from, to)
	if err == nil {
		err = jsapi.IgnoreNoStream(l.moveCopy(ctx, storage.SealStream(l.cfg.ID), from, to))
	}
	if err != nil {
		return fmt.Errorf("move a copy of %s from %s to %s: %w", l.cfg.ID, from, to, err)
	}
	return nil
}

// moveCopy requests the move, and repeats the request if the cluster loses it.
func (l *Placement) moveCopy(ctx context.Context, stream, from, to string) error {
	return jsapi.Retry(ctx, func() error {
		info, err := l.cfg.API.StreamInfo(ctx, stream)
		if err != nil {
			return err
		}
		hasCopy := func(name string) bool {
			return slices.ContainsFunc(Copies(info, l.cfg.Broker), func(c Copy) bool { return c.Broker == name })
		}
		switch settled := Settled(info, info.Config.Replicas) == info.Config.Replicas; {
		case settled && !hasCopy(from):
			return nil
		case settled:
			// The tag selects the target broker for this move only.
			request := server.JSApiMetaServerStreamMoveRequest{Server: from, Tags: streams.PlacementAt(to).Tags}
			err = l.cfg.API.Call(ctx, "ACCOUNT.STREAM.MOVE."+datadir.AppAccount+"."+stream, request, nil)
		}
		if err != nil {
			return err
		}
		return jsapi.ErrNotYet
	})
}
