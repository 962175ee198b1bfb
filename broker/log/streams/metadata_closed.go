package streams

import (
	"cmp"
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
)

// SetRetired records why the log is permanently closed. An empty reason clears the record. It does not fence the log,
// so callers that open it must check Closed.
func (m *Metadata) SetRetired(ctx context.Context, why string) error {
	err := m.stream.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return WithMetadata(info.Config, RetiredKey, why), nil
	})
	if err != nil {
		return fmt.Errorf("record whether %s is retired: %w", m.id, err)
	}
	return nil
}

// SetTaken records the state of a migration from another server's stream, and why the log is closed to producers until
// it completes. Empty values clear the records. It does not fence the log, so callers that open it must check Closed.
func (m *Metadata) SetTaken(ctx context.Context, state, why string) error {
	err := m.stream.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return WithMetadata(WithMetadata(info.Config, MigrationKey, state), MigrationFenceKey, why), nil
	})
	if err != nil {
		return fmt.Errorf("record the migration state of %s: %w", m.id, err)
	}
	return nil
}

// Taken returns the values of the last SetTaken.
func (m *Metadata) Taken(ctx context.Context) (state, why string, err error) {
	info, err := m.stream.Info(ctx)
	if err != nil {
		return "", "", err
	}
	return info.Config.Metadata[MigrationKey], info.Config.Metadata[MigrationFenceKey], nil
}

// Closed returns the reason why the log must stay closed to producers because it is retired or being migrated, or "".
func (m *Metadata) Closed(ctx context.Context) (why string, err error) {
	info, err := m.stream.Info(ctx)
	if err != nil {
		return "", err
	}
	return cmp.Or(info.Config.Metadata[RetiredKey], info.Config.Metadata[MigrationFenceKey]), nil
}
