package metadata

import (
	"cmp"
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
)

// SetRetired records why the log is permanently closed. An empty reason clears the record. It does not fence the log,
// so callers that open it must check Closed.
func (l *Log) SetRetired(ctx context.Context, why string) error {
	err := l.stream.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return With(info.Config, RetiredKey, why), nil
	})
	if err != nil {
		return fmt.Errorf("record whether %s is retired: %w", l.id, err)
	}
	return nil
}

// SetTaken records the state of a migration from another server's stream, and why the log is closed to producers until
// it completes. Empty values clear the records. It does not fence the log, so callers that open it must check Closed.
func (l *Log) SetTaken(ctx context.Context, state, why string) error {
	err := l.stream.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return With(With(info.Config, TakenKey, state), TakingKey, why), nil
	})
	if err != nil {
		return fmt.Errorf("record the migration state of %s: %w", l.id, err)
	}
	return nil
}

// Taken returns the values of the last SetTaken.
func (l *Log) Taken(ctx context.Context) (state, why string, err error) {
	info, err := l.stream.Info(ctx)
	if err != nil {
		return "", "", err
	}
	return info.Config.Metadata[TakenKey], info.Config.Metadata[TakingKey], nil
}

// Closed returns the reason why the log must stay closed to producers because it is retired or being migrated, or "".
func (l *Log) Closed(ctx context.Context) (why string, err error) {
	info, err := l.stream.Info(ctx)
	if err != nil {
		return "", err
	}
	return cmp.Or(info.Config.Metadata[RetiredKey], info.Config.Metadata[TakingKey]), nil
}
