package metadata

import (
	"cmp"
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
)

// SetRetired records with the log why it is closed for good; nothing says that it isn't any more.
// It fences nobody out: whoever opens the log has to ask Closed.
func (l *Log) SetRetired(ctx context.Context, why string) error {
	err := l.stream.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return With(info.Config, RetiredKey, why), nil
	})
	if err != nil {
		return fmt.Errorf("write down whether %s is retired: %w", l.id, err)
	}
	return nil
}

// SetTaken records with the log what is remembered of a stream of another server that it takes
// over, and why it is closed to producers until it has; nothing says that it isn't, or not any more.
// It fences nobody out: whoever opens the log has to ask Closed.
func (l *Log) SetTaken(ctx context.Context, remembered, why string) error {
	err := l.stream.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return With(With(info.Config, TakenKey, remembered), TakingKey, why), nil
	})
	if err != nil {
		return fmt.Errorf("write down how %s takes over a stream: %w", l.id, err)
	}
	return nil
}

// Taken is what SetTaken has recorded last.
func (l *Log) Taken(ctx context.Context) (remembered, why string, err error) {
	info, err := l.stream.Info(ctx)
	if err != nil {
		return "", "", err
	}
	return info.Config.Metadata[TakenKey], info.Config.Metadata[TakingKey], nil
}

// Closed says why the log takes nothing from producers whatever else there is: it is retired, or
// takes over a stream. Nothing says that it isn't closed so.
func (l *Log) Closed(ctx context.Context) (why string, err error) {
	info, err := l.stream.Info(ctx)
	if err != nil {
		return "", err
	}
	return cmp.Or(info.Config.Metadata[RetiredKey], info.Config.Metadata[TakingKey]), nil
}
