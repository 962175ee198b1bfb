package broker

import (
	"context"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/internal/broker/cluster"
	"geomq/internal/broker/consumers"
	"geomq/internal/broker/embedded"
	"geomq/internal/broker/storage"
	"geomq/internal/broker/streams"
)

// CommitLog embeds these types for their methods.
type (
	groupConsumers = consumers.Log
	sealLog        = storage.Seals
	metadataLog    = streams.Metadata
	placementLog   = cluster.Placement
	fenceLog       = storage.Fencer
	holeLog        = storage.Holes
)

// compose wires up the log's components for the stream described by info.
func (l *CommitLog) compose(info *server.StreamInfo) {
	b := l.broker
	id := l.id
	home := info.Config.Placement
	query := func(ctx context.Context) (*server.StreamInfo, error) { return b.info(ctx, id) }
	openSeals := func(ctx context.Context, copies int) error { return b.openSeals(ctx, id, copies, home) }
	written := &storage.Ingest{
		ID: id, Replica: l.role == Replica, API: b.api, Secret: b.cfg.Secret, Info: query, End: l.end, Change: l.change,
	}
	l.placementLog = cluster.NewPlacement(cluster.PlacementConfig{
		ID: id, Broker: b.cfg.Name, API: b.api, Neighbours: b.Neighbours, Placement: home, Change: l.change,
		Replicas: func() int { return l.replicas }, OpenSeals: openSeals,
	})
	l.metadataLog = streams.MetadataOf(id, streams.MetadataStream{
		Info:   query,
		Seen:   func(ctx context.Context) (*server.StreamInfo, error) { return b.seenLog(ctx, id) },
		Change: l.change,
	})
	l.groupConsumers = consumers.Of(id, b.api, b.members, l.end)
	l.sealLog = storage.SealsOf(id, b.api, b.sealToken(id), func(ctx context.Context) error { return openSeals(ctx, l.replicas) })
	l.fenceLog = storage.NewFencer(storage.FencerConfig{Ingest: written, Hidden: b.isolation.Hides})
	l.reading = storage.ReadSource{
		ID: id, Replica: l.role == Replica, API: b.api, Dial: b.engine.Dial, MaxMessage: int(b.cfg.MaxPayload) + embedded.Overhead, End: l.end,
		Unreadable: func(offset geo.Offset) { b.blocks.Suspect(id.Stream(), offset) },
		Escaped: func(ctx context.Context) (geo.Ranges, error) {
			info, err := b.info(ctx, id)
			if err != nil {
				return nil, err
			}
			return streams.Escaped(&info.Config)
		},
	}
	l.holeLog = storage.NewHoles(storage.HolesConfig{ID: id, API: b.api, Info: query, Extent: l.Extent, ExtentOf: l.extentOf, Flush: l.Flush, Reading: l.reading})
	l.appending = storage.AppendTarget{
		Ingest: written, Dial: b.engine.Dial, Server: b.server, Owner: b.owners.Of(id.Stream()),
		Standalone: l.role == Replica && info.Config.Replicas <= 1 && !b.cfg.clustered(), FastIngest: info.Config.AllowBatchPublish,
		MaxMessage: l.reading.MaxMessage, Flusher: l.flusher, RemoveFillers: l.RemoveFillers, Plain: b.cfg.Plain,
	}
}
