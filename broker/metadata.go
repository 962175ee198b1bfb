package broker

import (
	"cmp"
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/geo"
)

// The methods in this file store a log's state in the metadata of its definition. A change is durable when its call returns. After
// an error either value may be in effect, and the call can be retried.

// SetRetired records why the log is permanently closed. An empty reason clears the record. It does not fence the log,
// so callers that open it must check Closed.
func (l *CommitLog) SetRetired(ctx context.Context, why string) error {
	err := l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return logdef.WithMetadata(info.Config, logdef.RetiredKey, why), nil
	})
	if err != nil {
		return fmt.Errorf("record whether %s is retired: %w", l.id, err)
	}
	return nil
}

// SetTaken records the state of a migration from another server's stream, and why the log is closed to producers until
// it completes. Empty values clear the records. It does not fence the log, so callers that open it must check Closed.
func (l *CommitLog) SetTaken(ctx context.Context, state, why string) error {
	err := l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return logdef.WithMetadata(logdef.WithMetadata(info.Config, logdef.MigrationKey, state), logdef.MigrationFenceKey, why), nil
	})
	if err != nil {
		return fmt.Errorf("record the migration state of %s: %w", l.id, err)
	}
	return nil
}

// Taken returns the values of the last SetTaken.
func (l *CommitLog) Taken(ctx context.Context) (state, why string, err error) {
	info, err := l.info(ctx)
	if err != nil {
		return "", "", err
	}
	return info.Config.Metadata[logdef.MigrationKey], info.Config.Metadata[logdef.MigrationFenceKey], nil
}

// Closed returns the reason why the log must stay closed to producers because it is retired or being migrated, or "".
func (l *CommitLog) Closed(ctx context.Context) (why string, err error) {
	info, err := l.info(ctx)
	if err != nil {
		return "", err
	}
	return cmp.Or(info.Config.Metadata[logdef.RetiredKey], info.Config.Metadata[logdef.MigrationFenceKey]), nil
}

// SetGaps replaces the set of offsets that an operator has accepted as missing here. Offsets before the log's first are
// dropped.
func (l *CommitLog) SetGaps(ctx context.Context, gaps geo.Ranges) error {
	err := l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		kept := gaps.Intersect(geo.Range{First: geo.Offset(info.State.FirstSeq), Last: ^geo.Offset(0) - 1})
		return logdef.WithMetadata(info.Config, logdef.GapsKey, logdef.FormatRanges(kept)), nil
	})
	if err != nil {
		return fmt.Errorf("set the gaps of %s: %w", l.id, err)
	}
	return nil
}

// Gaps returns the offsets recorded by SetGaps. The error is ErrMetadata if they cannot be parsed.
func (l *CommitLog) Gaps(ctx context.Context) (geo.Ranges, error) {
	info, err := l.info(ctx)
	if err != nil {
		return nil, err
	}
	gaps, err := logdef.ParseRanges(info.Config.Metadata[logdef.GapsKey])
	if err != nil {
		return nil, fmt.Errorf("read the gaps of %s: %w", l.id, err)
	}
	return gaps, nil
}

// A broker's checkpoint of a log's end is also stored in the log's definition, which all brokers have. The bound
// therefore survives the loss of that broker's disk and a change of leader.

// Promise returns the values of the last Promised: the log had reached seen, and nothing after ceiling was
// acknowledged. Both are 0 if none were recorded.
func (l *CommitLog) Promise(ctx context.Context) (seen, ceiling geo.Offset, err error) {
	info, err := l.info(ctx)
	if err != nil {
		return 0, 0, err
	}
	return logdef.PromiseOf(&info.Config)
}

// Promised records in the cluster that the log has reached seen, and that nothing after ceiling will be acknowledged
// before the next call returns. The bound is never lowered. After an error either bound may be in effect.
func (l *CommitLog) Promised(ctx context.Context, seen, ceiling geo.Offset) error {
	err := l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return logdef.WithPromise(info.Config, seen, ceiling)
	})
	if err != nil {
		return fmt.Errorf("record the offset bound of %s in the cluster: %w", l.id, err)
	}
	return nil
}

// Doubt returns the broker that may have lost entries which no other broker has, or "". The log cannot be unfenced
// until Trust clears it.
func (l *CommitLog) Doubt(ctx context.Context) (string, error) {
	info, err := l.info(ctx)
	if err != nil {
		return "", err
	}
	return info.Config.Metadata[logdef.DoubtKey], nil
}

// Trust records that the possibly lost entries have been restored or skipped.
func (l *CommitLog) Trust(ctx context.Context) error {
	err := l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return logdef.WithMetadata(info.Config, logdef.DoubtKey, ""), nil
	})
	if err != nil {
		return fmt.Errorf("mark %s as recovered: %w", l.id, err)
	}
	return nil
}

// Merged returns the position stored by SetMerged, or "".
func (l *CommitLog) Merged(ctx context.Context) (string, error) {
	info, err := l.info(ctx)
	if err != nil {
		return "", err
	}
	return info.Config.Metadata[logdef.MergedKey], nil
}

// SetMerged durably stores the position of a merged view.
func (l *CommitLog) SetMerged(ctx context.Context, text string) error {
	err := l.change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return logdef.WithMetadata(info.Config, logdef.MergedKey, text), nil
	})
	if err != nil {
		return fmt.Errorf("record the position of %s: %w", l.id, err)
	}
	return nil
}
