package broker

import (
	"context"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/appending"
	"geomq/broker/consumers"
	"geomq/broker/embedded"
	"geomq/broker/fence"
	"geomq/broker/holes"
	"geomq/broker/ingest"
	"geomq/broker/metadata"
	"geomq/broker/placement"
	"geomq/broker/reading"
	"geomq/broker/seals"
	"geomq/broker/streams"
	"geomq/geo"
)

// CommitLog embeds these types for their methods.
type (
	groupConsumers = consumers.Log
	sealLog        = seals.Log
	metadataLog    = metadata.Log
	placementLog   = placement.Log
	fenceLog       = fence.Log
	holeLog        = holes.Log
)

// compose wires up the log's components for the stream described by info.
func (l *CommitLog) compose(info *server.StreamInfo) {
	b, id, home := l.broker, l.id, info.Config.Placement
	ask := func(ctx context.Context) (*server.StreamInfo, error) { return b.info(ctx, id) }
	openSeals := func(ctx context.Context, copies int) error { return b.openSeals(ctx, id, copies, home) }
	written := &ingest.Log{
		ID: id, Replica: l.role == Replica, API: b.api, Secret: b.cfg.Secret, Info: ask, End: l.end, Change: l.change,
	}
	l.placementLog = placement.Of(placement.Config{
		ID: id, Broker: b.cfg.Name, API: b.api, Neighbours: b.Neighbours, Placement: home, Change: l.change,
		Replicas: func() int { return l.replicas }, OpenSeals: openSeals,
	})
	l.metadataLog = metadata.Of(id, metadata.Stream{
		Info:   ask,
		Seen:   func(ctx context.Context) (*server.StreamInfo, error) { return b.seenLog(ctx, id) },
		Change: l.change,
	})
	l.groupConsumers = consumers.Of(id, b.api, b.members, l.end)
	l.sealLog = seals.Of(id, b.api, b.sealToken(id), func(ctx context.Context) error { return openSeals(ctx, l.replicas) })
	l.fenceLog = fence.Of(fence.Config{Log: written, Hidden: b.isolation.Hides})
	l.reading = reading.Log{
		ID: id, Replica: l.role == Replica, API: b.api, Dial: b.engine.Dial, MaxMessage: int(b.cfg.MaxPayload) + embedded.Overhead, End: l.end,
		Escaped: func(ctx context.Context) (geo.Ranges, error) {
			info, err := b.info(ctx, id)
			if err != nil {
				return nil, err
			}
			return streams.Escaped(&info.Config)
		},
	}
	l.holeLog = holes.Of(holes.Config{ID: id, API: b.api, Info: ask, Extent: l.Extent, Flush: l.Flush, Reading: l.reading})
	l.appending = appending.Log{
		Log: written, Dial: b.engine.Dial, Server: b.server, Owner: b.owners.Of(id.Stream()),
		Alone: l.role == Replica && info.Config.Replicas <= 1 && !b.cfg.clustered(), FastIngest: info.Config.AllowBatchPublish,
		MaxMessage: l.reading.MaxMessage, Flusher: l.flusher, RemoveFillers: l.RemoveFillers, Plain: b.cfg.Plain,
	}
}
