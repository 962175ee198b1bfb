package streams

import (
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
)

// Merged returns the position stored by SetMerged, or "".
func (m *Metadata) Merged(ctx context.Context) (string, error) {
	info, err := m.stream.Seen(ctx)
	if err != nil {
		return "", err
	}
	return info.Config.Metadata[merged], nil
}

// SetMerged durably stores the position of a merged view.
func (m *Metadata) SetMerged(ctx context.Context, text string) error {
	err := m.stream.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return WithMetadata(info.Config, merged, text), nil
	})
	if err != nil {
		return fmt.Errorf("record the position of %s: %w", m.id, err)
	}
	return nil
}
