package streams

import (
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
)

// Merged returns the position stored by SetMerged, or "".
func (l *Metadata) Merged(ctx context.Context) (string, error) {
	info, err := l.stream.Seen(ctx)
	if err != nil {
		return "", err
	}
	return info.Config.Metadata[merged], nil
}

// SetMerged durably stores the position of a merged view.
func (l *Metadata) SetMerged(ctx context.Context, text string) error {
	err := l.stream.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return WithMetadata(info.Config, merged, text), nil
	})
	if err != nil {
		return fmt.Errorf("record the position of %s: %w", l.id, err)
	}
	return nil
}
