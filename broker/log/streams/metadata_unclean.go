package streams

import (
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
)

// Doubt returns the broker that may have lost entries which no other broker has, or "". The log cannot be unfenced
// until Trust clears it.
func (m *Metadata) Doubt(ctx context.Context) (string, error) {
	info, err := m.stream.Info(ctx)
	if err != nil {
		return "", err
	}
	return info.Config.Metadata[DoubtKey], nil
}

// Trust records that the possibly lost entries have been restored or skipped.
func (m *Metadata) Trust(ctx context.Context) error {
	err := m.stream.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return WithMetadata(info.Config, DoubtKey, ""), nil
	})
	if err != nil {
		return fmt.Errorf("mark %s as recovered: %w", m.id, err)
	}
	return nil
}
