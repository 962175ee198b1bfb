package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/cluster"
	"geomq/broker/consume/consumers"
	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// CommitLog embeds these types for their methods.
type (
	groupConsumers = consumers.Log
	sealLog        = logstore.Seals
	placementLog   = logstore.Placement
	holeLog        = logstore.Holes
)

// CommitLog is a cluster's copy of one CommitLog, either the origin or a replica. It is a stateless handle and safe for
// concurrent use. Several handles may refer to the same log.
type CommitLog struct {
	groupConsumers
	sealLog
	placementLog
	holeLog
	broker *Broker
	id     geo.CommitLog
	role   logdef.Role
}

func newCommitLog(b *Broker, id geo.CommitLog, role logdef.Role, definition *server.StreamConfig) *CommitLog {
	l := &CommitLog{
		sealLog: b.store.Seals(id), placementLog: b.store.Placement(id, definition), holeLog: b.store.Holes(id),
		broker: b, id: id, role: role,
	}
	l.groupConsumers = b.consumers.Log(id, b.gate.Admissions(), l.end)
	return l
}

func (l *CommitLog) info(ctx context.Context) (*server.StreamInfo, error) {
	return l.broker.info(ctx, l.id)
}

// change applies edit to the log's definition, and durably stores the result if it differs.
func (l *CommitLog) change(ctx context.Context, edit func(*server.StreamInfo) (server.StreamConfig, error)) error {
	defer l.broker.configs.Lock(l.id.Stream())()
	err := l.broker.store.Change(ctx, l.id, edit)
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return lookupError(l.id, err)
	}
	return err
}

// ID identifies the log.
func (l *CommitLog) ID() geo.CommitLog { return l.id }

// Role reports whether this cluster holds the origin or a replica.
func (l *CommitLog) Role() logdef.Role { return l.role }

// Extent returns the log's current extent according to its leader. It includes damaged offsets until they are trimmed.
func (l *CommitLog) Extent(ctx context.Context) (geo.Extent, error) {
	info, err := l.info(ctx)
	if err != nil {
		return geo.Extent{}, err
	}
	return logdef.Extent(info), nil
}

func (l *CommitLog) end(ctx context.Context) (geo.Offset, error) {
	have, err := l.Extent(ctx)
	return have.Last, err
}

// Leader returns the name of the broker that leads the log, or "" if there is none.
func (l *CommitLog) Leader(ctx context.Context) (string, error) {
	info, err := l.info(ctx)
	if err != nil {
		return "", err
	}
	return cluster.Leader(info, l.broker.cfg.Name), nil
}

// Created returns the creation time of the log, which distinguishes it from an earlier one of the same name.
func (l *CommitLog) Created(ctx context.Context) (time.Time, error) {
	info, err := l.info(ctx)
	if err != nil {
		return time.Time{}, err
	}
	return info.Created, nil
}

// LedFor returns how long the current leader has led the log, by that broker's clock. For a single copy it is
// unbounded.
func (l *CommitLog) LedFor(ctx context.Context) (time.Duration, error) {
	info, err := l.info(ctx)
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
	err := l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		known := logdef.Extent(info).Epochs
		if !epochs.Extends(known) {
			return info.Config, fmt.Errorf("%w: %s does not extend %s", geo.ErrEpochs, epochs.Describe(), known.Describe())
		}
		return logdef.WithMetadata(info.Config, logdef.EpochsKey, epochs.String()), nil
	})
	if err != nil {
		return fmt.Errorf("set the epochs of %s: %w", l.id, err)
	}
	return nil
}

// CutEpochs keeps only the first n epochs. It returns geo.ErrEpochs if the log has reached a later one.
func (l *CommitLog) CutEpochs(ctx context.Context, n int) error {
	err := l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		have := logdef.Extent(info)
		if n >= len(have.Epochs) {
			return info.Config, nil
		}
		if next := have.Epochs[n]; have.Last >= next.First {
			return info.Config, fmt.Errorf("%w: it has entries of epoch %d", geo.ErrEpochs, next.Number)
		}
		return logdef.WithMetadata(info.Config, logdef.EpochsKey, have.Epochs[:n].String()), nil
	})
	if err != nil {
		return fmt.Errorf("cut the epochs of %s: %w", l.id, err)
	}
	return nil
}

// Trim removes the entries before first and the seals of their blocks. It returns ErrBeyondEnd if first is beyond the
// end, because that would skip future offsets.
func (l *CommitLog) Trim(ctx context.Context, first geo.Offset) error {
	have, err := l.Extent(ctx)
	if err != nil {
		return err
	}
	if first > have.Last+1 {
		return fmt.Errorf("trim %s to %d: %w: it ends at %d", l.id, first, logstore.ErrBeyondEnd, have.Last)
	}
	if first > have.First {
		if err := l.broker.store.Trim(ctx, l.id, first); err != nil {
			return fmt.Errorf("trim %s to %d: %w", l.id, first, err)
		}
	}
	return l.TrimSeals(ctx, first)
}
