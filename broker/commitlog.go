package broker

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/appending"
	"geomq/broker/metadata"
	"geomq/broker/placement"
	"geomq/broker/reading"
	"geomq/broker/streams"
	"geomq/geo"
)

// CommitLog is what a cluster holds of one CommitLog: the origin or a replica.
// It keeps no state of its own, so any number of goroutines may use it, and as
// many of them as they like for the same log.
type CommitLog struct {
	groupConsumers
	sealed
	remembered
	placed
	fenced
	holed
	broker   *Broker
	id       geo.CommitLog
	role     Role
	replicas int // copies that there are to be

	reading   reading.Log
	appending appending.Log
}

// ID names the log.
func (l *CommitLog) ID() geo.CommitLog { return l.id }

// Role says which side of the log this cluster holds.
func (l *CommitLog) Role() Role { return l.role }

// Extent tells what the log holds now, as the leader of its stream sees it.
func (l *CommitLog) Extent(ctx context.Context) (geo.Extent, error) {
	if info := l.broker.api.Leading(l.id.Stream()); info != nil && ctx.Err() == nil {
		return streams.Extent(info), nil
	}
	info, err := l.broker.seenLog(ctx, l.id)
	if err != nil {
		return geo.Extent{}, err
	}
	return streams.Extent(info), nil
}

// end is the newest offset.
func (l *CommitLog) end(ctx context.Context) (geo.Offset, error) {
	have, err := l.Extent(ctx)
	return have.Last, err
}

// Leader names the server that leads the stream; empty while there is none.
func (l *CommitLog) Leader(ctx context.Context) (string, error) {
	info, err := l.broker.info(ctx, l.id)
	if err != nil {
		return "", err
	}
	return placement.Leader(info, l.broker.cfg.Name), nil
}

// Created returns the creation time of the stream, which distinguishes it from an earlier stream of the same name.
func (l *CommitLog) Created(ctx context.Context) (time.Time, error) {
	info, err := l.broker.seenLog(ctx, l.id)
	if err != nil {
		return time.Time{}, err
	}
	return info.Created, nil
}

// LedFor is how long the stream has been led by the broker that leads it now, by that
// broker's clock; for a single copy, without end.
func (l *CommitLog) LedFor(ctx context.Context) (time.Duration, error) {
	info, err := l.broker.info(ctx, l.id)
	if err != nil {
		return 0, err
	}
	return placement.LedFor(info), nil
}

// SetEpochs records a newer epoch table. A table that forgets or changes an
// epoch which the log knows is refused with geo.ErrEpochs. When it returns, the
// table survives a power cut of this server.
func (l *CommitLog) SetEpochs(ctx context.Context, epochs geo.Epochs) error {
	if err := epochs.Validate(); err != nil {
		return fmt.Errorf("set the epochs of %s: %w", l.id, err)
	}
	err := l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		known := streams.Extent(info).Epochs
		if !epochs.Extends(known) {
			return info.Config, fmt.Errorf("%w: %v forgets some of %v", geo.ErrEpochs, epochs, known)
		}
		return metadata.With(info.Config, metadata.EpochsKey, epochs.String()), nil
	})
	if err != nil {
		return fmt.Errorf("set the epochs of %s: %w", l.id, err)
	}
	return nil
}

// Trim removes the entries before first, and the seals of blocks that
// are gone with them. It never goes beyond the end (ErrBeyondEnd): JetStream
// would skip offsets that are still to come.
func (l *CommitLog) Trim(ctx context.Context, first geo.Offset) error {
	have, err := l.Extent(ctx)
	switch {
	case err != nil:
		return err
	case first > have.Last+1:
		return fmt.Errorf("trim %s to %d: %w: it ends at %d", l.id, first, ErrBeyondEnd, have.Last)
	case first <= have.First:
		return l.TrimSeals(ctx, first)
	}
	request := server.JSApiStreamPurgeRequest{Sequence: uint64(first)}
	if err := l.broker.api.Call(ctx, "STREAM.PURGE."+l.id.Stream(), request, nil); err != nil {
		return fmt.Errorf("trim %s to %d: %w", l.id, first, err)
	}
	return l.TrimSeals(ctx, first)
}

// change reads the stream's configuration, lets edit alter it, and brings it to
// the server unless edit made no difference. Two changes by one Broker never
// undo each other. What was changed survives a power cut when change returns.
func (l *CommitLog) change(ctx context.Context, edit func(*server.StreamInfo) (server.StreamConfig, error)) error {
	defer l.broker.configs.Lock(l.id.Stream())()
	info, err := l.broker.api.StreamInfo(ctx, l.id.Stream()) // which is ours to change
	if err != nil {
		return notInfo(l.id, err)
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
