package cluster

import (
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/jsapi"
)

// Home returns the broker to which the log's only copy is pinned. It is empty for a replicated log, or if the server
// chose the broker.
func (l *Placement) Home() string { return streams.HomeOf(l.cfg.Placement) }

// Move moves a single-copy log to another broker and waits until it is there. Producers and readers continue meanwhile.
// It is idempotent and resumes an interrupted move.
func (l *Placement) Move(ctx context.Context, to string) error {
	err := jsapi.Retry(ctx, func() error { return l.changeHome(ctx, to) })
	if err == nil {
		err = jsapi.IgnoreNoStream(jsapi.Retry(ctx, func() error { return l.moveSeals(ctx, to) }))
	}
	if err == nil {
		err = l.awaitMove(ctx, l.cfg.ID.Stream(), to)
	}
	if err == nil {
		err = jsapi.IgnoreNoStream(l.awaitMove(ctx, storage.SealStream(l.cfg.ID), to))
	}
	if err != nil {
		return fmt.Errorf("move %s to %s: %w", l.cfg.ID, to, err)
	}
	return nil
}

func (l *Placement) changeHome(ctx context.Context, to string) error {
	return l.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		next := info.Config
		if next.Replicas > 1 {
			return next, fmt.Errorf("%w: it is stored on %d brokers", ErrCopies, next.Replicas)
		}
		next.Placement = streams.PlacementAt(to)
		return next, nil
	})
}

func (l *Placement) moveSeals(ctx context.Context, to string) error {
	info, err := l.cfg.API.StreamInfo(ctx, storage.SealStream(l.cfg.ID))
	if err != nil || streams.HomeOf(info.Config.Placement) == to {
		return err
	}
	next := info.Config
	next.Placement = streams.PlacementAt(to)
	return l.cfg.API.UpdateStream(ctx, next)
}

// awaitMove waits until to is the leader and has the only copy of the stream.
func (l *Placement) awaitMove(ctx context.Context, stream, to string) error {
	return jsapi.Retry(ctx, func() error {
		info, err := l.cfg.API.StreamInfo(ctx, stream)
		if err == nil && (info.Cluster == nil || info.Cluster.Leader != to || len(info.Cluster.Replicas) > 0) {
			err = jsapi.ErrNotYet
		}
		return err
	})
}
