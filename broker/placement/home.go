package placement

import (
	"context"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/jsapi"
	"geomq/broker/seals"
)

// Tag is the prefix of each broker's unique placement tag. In a cluster, a single-copy log is pinned by this tag to one
// broker, its home.

const Tag = "home:"

func At(name string) *server.Placement {
	if name == "" {
		return nil
	}
	return &server.Placement{Tags: []string{Tag + name}}
}

// HomeOf returns the broker that a placement names, or "".
func HomeOf(p *server.Placement) string {
	if p == nil {
		return ""
	}
	for _, tag := range p.Tags {
		if name, ok := strings.CutPrefix(tag, Tag); ok {
			return name
		}
	}
	return ""
}

// Home returns the broker to which the log's only copy is pinned. It is empty for a replicated log, or if the server
// chose the broker.
func (l *Log) Home() string { return HomeOf(l.cfg.Placement) }

// Move moves a single-copy log to another broker and waits until it is there. Producers and readers continue meanwhile.
// It is idempotent and resumes an interrupted move.
func (l *Log) Move(ctx context.Context, to string) error {
	err := jsapi.Retry(ctx, func() error { return l.changeHome(ctx, to) })
	if err == nil {
		err = jsapi.Retry(ctx, func() error { return l.moveSeals(ctx, to) })
	}
	if err == nil {
		err = l.awaitMove(ctx, l.cfg.ID.Stream(), to)
	}
	if err == nil {
		err = l.awaitMove(ctx, seals.Stream(l.cfg.ID), to)
	}
	if err != nil {
		return fmt.Errorf("move %s to %s: %w", l.cfg.ID, to, err)
	}
	return nil
}

func (l *Log) changeHome(ctx context.Context, to string) error {
	return l.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		next := info.Config
		if next.Replicas > 1 {
			return next, fmt.Errorf("%w: it is stored on %d brokers", ErrCopies, next.Replicas)
		}
		next.Placement = At(to)
		return next, nil
	})
}

func (l *Log) moveSeals(ctx context.Context, to string) error {
	info, err := l.cfg.API.StreamInfo(ctx, seals.Stream(l.cfg.ID))
	if err != nil || HomeOf(info.Config.Placement) == to {
		return err
	}
	next := info.Config
	next.Placement = At(to)
	return l.cfg.API.UpdateStream(ctx, next)
}

// awaitMove waits until to is the leader and has the only copy of the stream.
func (l *Log) awaitMove(ctx context.Context, stream, to string) error {
	return jsapi.Retry(ctx, func() error {
		info, err := l.cfg.API.StreamInfo(ctx, stream)
		if err == nil && (info.Cluster == nil || info.Cluster.Leader != to || len(info.Cluster.Replicas) > 0) {
			err = jsapi.ErrNotYet
		}
		return err
	})
}
