package broker

import (
	"context"
	"fmt"
	"maps"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/consumers"
	"geomq/broker/log/logstore"
	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// CommitLog embeds these types for their methods.
type (
	groupConsumers = consumers.Log
	metadataLog    = streams.Metadata
	fenceLog       = storage.Fencer
)

// compose wires up the log's components for the stream described by info.
func (l *CommitLog) compose(info *server.StreamInfo) {
	b := l.broker
	id := l.id
	home := info.Config.Placement
	stream := l.stream()
	openSeals := func(ctx context.Context, copies int) error { return b.openSeals(ctx, id, copies, home) }
	written := &storage.Ingest{Stream: stream, ID: id, Replica: l.role == streams.Replica, API: b.api, Secret: b.cfg.Secret}
	l.metadataLog = streams.MetadataOf(id, stream)
	l.groupConsumers = b.consumers.Log(id, b.gate.Admissions(), stream.End)
	l.sealLog = new(storage.SealsOf(id, b.seals, info.Config.Replicas, func(ctx context.Context) error { return openSeals(ctx, l.replicas) }))
	l.fenceLog = storage.NewFencer(storage.FencerConfig{Ingest: written, Hidden: func(string) bool { return false }})
	l.reading = storage.ReadSource{
		ID: id, Replica: l.role == streams.Replica, API: b.api, Parts: b.parts,
		Info: stream.Info, Created: l.Created, End: stream.End, Suspect: holeReasons{b}.Suspect,
		Current: func() bool {
			if b.store != nil {
				return b.store.Follows(id)
			}
			_, current := b.api.LocalCopy(id.Stream())
			return current
		},
		Escaped: func(ctx context.Context) (geo.Ranges, error) {
			info, err := stream.Info(ctx)
			if err != nil {
				return nil, err
			}
			return streams.Escaped(&info.Config)
		},
	}
	l.holeLog = new(storage.NewHoles(storage.HolesConfig{Stream: stream, ID: id, API: b.api, Reading: l.reading}))
	l.appending = storage.AppendTarget{
		Ingest: written, Dial: b.engine.Dial, Server: b.server, Owner: b.owners.Of(id.Stream()),
		Standalone: l.role == streams.Replica && info.Config.Replicas <= 1 && !b.cfg.clustered(),
		MaxMessage: int(b.cfg.MaxPayload) + embedded.Overhead, Flusher: l.flusher, RemoveFillers: l.RemoveFillers,
	}
	if b.store != nil {
		written.Committed = func(ctx context.Context) (geo.Offset, error) { return b.store.End(ctx, id) }
		l.sealLog = b.store.Seals(id)
		l.placementLog = withoutRenewal{b.store.Placement(id, &info.Config)}
		l.holeLog = withoutFillers{b.store.Holes(id)}
	}
}

// withoutFillers implements holeLog for the storage engine, which needs no fillers to make a hole.
type withoutFillers struct{ logstore.Holes }

func (withoutFillers) RemoveFillers(context.Context) error            { return nil }
func (withoutFillers) RemoveStrays(context.Context, geo.Ranges) error { return nil }

// withoutRenewal implements placementLog for the storage engine, whose copies cannot diverge.
type withoutRenewal struct{ logstore.Placement }

func (withoutRenewal) RenewCopies(context.Context) error { return nil }

// logStream implements streams.Stream, so that those methods are not part of CommitLog's API.
type logStream struct{ *CommitLog }

func (l *CommitLog) stream() logStream { return logStream{l} }

func (l logStream) Info(ctx context.Context) (*server.StreamInfo, error) {
	return l.broker.info(ctx, l.id)
}

func (l logStream) Seen(ctx context.Context) (*server.StreamInfo, error) {
	return l.broker.seenLog(ctx, l.id)
}

func (l logStream) ExtentOf(info *server.StreamInfo) geo.Extent {
	return l.broker.blocks.WithFront(l.id, streams.Extent(info))
}

func (l logStream) End(ctx context.Context) (geo.Offset, error) {
	have, err := l.Extent(ctx)
	return have.Last, err
}

// Change applies edit to the stream's configuration and durably stores the result if it differs. Changes by one Broker
// are serialized.
func (l logStream) Change(ctx context.Context, edit func(*server.StreamInfo) (server.StreamConfig, error)) error {
	defer l.broker.configs.Lock(l.id.Stream())()
	if store := l.broker.store; store != nil {
		err := store.Change(ctx, l.id, edit)
		if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
			return lookupError(l.id, err)
		}
		return err
	}
	info, err := l.broker.api.StreamInfo(ctx, l.id.Stream()) // a private copy, which edit may modify
	if err != nil {
		return lookupError(l.id, err)
	}
	before := info.Config
	before.Metadata = maps.Clone(info.Config.Metadata)
	next, err := edit(info)
	if err != nil {
		return err
	}
	if _, unsaved := l.broker.unsaved.Load(l.id); !unsaved && maps.Equal(before.Metadata, next.Metadata) && streams.Same(&before, &next) {
		return nil
	}
	l.broker.unsaved.Store(l.id, true)
	if err := l.broker.api.UpdateStream(ctx, next); err != nil {
		return err
	}
	if err := l.broker.api.SyncConfiguration(l.id.Stream()); err != nil {
		return err
	}
	l.broker.unsaved.Delete(l.id)
	return nil
}

// Unfence is storage.Fencer.Unfence. It returns a *jsapi.ConflictError if a client's stream captures any of the topics.
func (l *CommitLog) Unfence(ctx context.Context, topics []geo.Topic) error {
	if l.broker.store != nil && l.role == streams.Origin { // JetStream checks that for its own streams
		if err := l.broker.claim(ctx, l.id, topics); err != nil {
			return fmt.Errorf("unfence %s: %w", l.id, err)
		}
	}
	return l.fenceLog.Unfence(ctx, topics)
}
