package broker

import (
	"context"
	"errors"
	"fmt"

	"geomq/broker/log/storage"
	"geomq/broker/server/datadir"
)

// Flush syncs everything that the log's stream has acknowledged to this server's disk, regardless of the sync policy.
// It does nothing on a server without a copy.
func (l *CommitLog) Flush(ctx context.Context) error {
	if store := l.broker.store; store != nil {
		return store.Flush(ctx, l.id)
	}
	info, err := l.broker.info(ctx, l.id)
	if err != nil {
		return err
	}
	if err := l.broker.api.Syncer.NewFlusher(l.broker.cfg.Data, info).Created(); err != nil && !errors.Is(err, datadir.ErrNoCopy) {
		return fmt.Errorf("sync %s to disk: %w", l.id, err)
	}
	return nil
}

// flusher returns nil if the log's store does not sync every message or the nats-server version is unsupported.
func (l *CommitLog) flusher() *storage.Flusher {
	if !l.broker.cfg.SyncAlways {
		return nil
	}
	return storage.FlusherOf(l.broker.api.Store(l.id.Stream()))
}
