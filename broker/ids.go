package broker

import (
	"context"
	"fmt"
	"time"

	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
)

// RecallIDs adds the message IDs of escaped entries within DedupeWindow to the server's duplicate detection. Call it
// after each server start, before producers are admitted.
func (l *CommitLog) RecallIDs(ctx context.Context) error {
	if l.broker.store != nil { // it stores the IDs of all entries
		return nil
	}
	info, err := l.broker.info(ctx, l.id)
	if err != nil {
		return fmt.Errorf("restore the message IDs of %s: %w", l.id, err)
	}
	escaped, err := streams.Escaped(&info.Config)
	s := l.broker.server()
	if err != nil || len(escaped) == 0 || s == nil {
		return err
	}
	err = storage.RecallIDs(ctx, s, l.id, escaped, time.Now().Add(-info.Config.Duplicates))
	if err != nil && ctx.Err() == nil {
		l.broker.cfg.Log.Warn("producer retries of restored messages may be stored twice", "log", l.id.String(), "error", err)
		return nil
	}
	return err
}
