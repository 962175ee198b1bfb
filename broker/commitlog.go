package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/cluster"
	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/geo"
)

// CommitLog is a cluster's copy of one CommitLog, either the origin or a replica. It is a stateless handle and safe for
// concurrent use. Several handles may refer to the same log.
type CommitLog struct {
	groupConsumers
	sealLog
	metadataLog
	placementLog
	fenceLog
	holeLog
	broker   *Broker
	id       geo.CommitLog
	role     streams.Role
	replicas int // desired number of copies

	reading   storage.ReadSource
	appending storage.AppendTarget
}

// ID identifies the log.
func (l *CommitLog) ID() geo.CommitLog { return l.id }

// Role reports whether this cluster holds the origin or a replica.
func (l *CommitLog) Role() streams.Role { return l.role }

// Extent returns the log's current extent according to the stream's leader. It includes the offsets of an oldest block file
// that was lost, until they are restored or trimmed.
func (l *CommitLog) Extent(ctx context.Context) (geo.Extent, error) {
	written := l.broker.blocks.Written(l.id)
	extent, err := l.storedExtent(ctx)
	if err == nil && extent.Last < written { // the server has truncated a corrupt file
		l.broker.blocks.RestoreEnd(l.id)
		return l.storedExtent(ctx)
	}
	return extent, err
}

func (l *CommitLog) storedExtent(ctx context.Context) (geo.Extent, error) {
	info, err := l.broker.seenLog(ctx, l.id)
	if err != nil {
		return geo.Extent{}, err
	}
	return l.stream().ExtentOf(info), nil
}

// Leader returns the name of the server that leads the stream, or "" if there is none.
func (l *CommitLog) Leader(ctx context.Context) (string, error) {
	info, err := l.broker.info(ctx, l.id)
	if err != nil {
		return "", err
	}
	return cluster.Leader(info, l.broker.cfg.Name), nil
}

// Created returns the creation time of the stream, which distinguishes it from an earlier stream of the same name.
func (l *CommitLog) Created(ctx context.Context) (time.Time, error) {
	info, err := l.broker.seenLog(ctx, l.id)
	if err != nil {
		return time.Time{}, err
	}
	return info.Created, nil
}

// LedFor returns how long the current leader has led the stream, by that broker's clock. For a single copy it is
// unbounded.
func (l *CommitLog) LedFor(ctx context.Context) (time.Duration, error) {
	info, err := l.broker.info(ctx, l.id)
	if err != nil {
		return 0, err
	}
	return cluster.LedFor(info), nil
}

// SetEpochs durably records a newer epoch table. A table that drops or changes a known epoch is rejected with
// geo.ErrEpochs.
func (l *CommitLog) SetEpochs(ctx context.Context, epochs geo.Epochs) error {
	if err := epochs.Validate(); err != nil {
		return fmt.Errorf("set the epochs of %s: %w", l.id, err)
	}
	err := l.stream().Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		known := streams.Extent(info).Epochs
		if !epochs.Extends(known) {
			return info.Config, fmt.Errorf("%w: %s does not extend %s", geo.ErrEpochs, epochs.Describe(), known.Describe())
		}
		return streams.WithMetadata(info.Config, streams.EpochsKey, epochs.String()), nil
	})
	if err != nil {
		return fmt.Errorf("set the epochs of %s: %w", l.id, err)
	}
	return nil
}

// Trim removes the entries before first and the seals of their blocks. It returns ErrBeyondEnd if first is beyond the
// end, because JetStream would skip future offsets.
func (l *CommitLog) Trim(ctx context.Context, first geo.Offset) error {
	return l.TrimInSteps(ctx, first, func(geo.Offset) {})
}

// trimBytes is roughly how much one request removes. The server reads what it removes, and must reply in time.
const trimBytes = 64 << 20

// TrimInSteps is like Trim, and calls progress with the log's first offset after each step.
func (l *CommitLog) TrimInSteps(ctx context.Context, first geo.Offset, progress func(geo.Offset)) error {
	for reached := geo.Offset(0); reached < first; progress(reached) {
		have, err := l.Extent(ctx)
		if err != nil {
			return err
		}
		if first > have.Last+1 {
			return fmt.Errorf("trim %s to %d: %w: it ends at %d", l.id, first, storage.ErrBeyondEnd, have.Last)
		}
		if first <= have.First {
			break
		}
		if store := l.broker.store; store != nil { // it reads nothing
			if err := store.Trim(ctx, l.id, first); err != nil {
				return fmt.Errorf("trim %s to %d: %w", l.id, first, err)
			}
			reached = first
			continue
		}
		step := trimBytes/(have.Bytes/max(have.Entries, 1)+1) + 1
		reached = min(first, max(reached, have.First)+geo.Offset(step))
		l.broker.blocks.Trim(l.id, reached)
		request := server.JSApiStreamPurgeRequest{Sequence: uint64(reached)}
		if err := l.broker.api.Call(ctx, "STREAM.PURGE."+l.id.Stream(), request, nil); err != nil {
			return fmt.Errorf("trim %s to %d: %w", l.id, first, err)
		}
	}
	return l.TrimSeals(ctx, first)
}
