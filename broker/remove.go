package broker

import (
	"context"
	"errors"
	"fmt"
	"os"

	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// deletionsStream returns the stream of a log's deletion journal.
func deletionsStream(id geo.CommitLog) string {
	return storage.JournalStream("DELETIONS-" + id.Stream())
}

// streamsOf returns all streams that belong to a log.
func streamsOf(id geo.CommitLog) []string {
	return []string{id.Stream(), storage.SealStream(id), deletionsStream(id)}
}

// Remove deletes a replica with its seals and deletion journal. It waits until their files are gone from this server,
// so that OpenReplica creates an empty log. It returns ErrRole for an origin. Remove is idempotent; repeat it after an
// error or a crash.
func (b *Broker) Remove(ctx context.Context, id geo.CommitLog) error {
	return b.remove(ctx, id, streams.Replica)
}

// RemoveOrigin is Remove for an origin. Entries that have not been replicated are lost.
func (b *Broker) RemoveOrigin(ctx context.Context, id geo.CommitLog) error {
	return b.remove(ctx, id, streams.Origin)
}

func (b *Broker) remove(ctx context.Context, id geo.CommitLog, role streams.Role) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	defer b.configs.Lock(id.Stream())()
	if log, err := b.Lookup(ctx, id); err == nil && log.role != role {
		return fmt.Errorf("remove %s: %w: its role is %s", id, streams.ErrRole, log.role)
	} else if err != nil && !errors.Is(err, ErrNoLog) {
		return err
	}
	if b.store != nil {
		if err := b.store.Remove(ctx, id); err != nil {
			return fmt.Errorf("remove %s: %w", id, err)
		}
		return nil
	}
	for _, stream := range streamsOf(id) {
		if b.cfg.clustered() {
			break // a cluster records removals in its meta group
		}
		if err := datadir.NoteRemoval(b.cfg.Data, stream); err != nil {
			return fmt.Errorf("remove %s: %w", id, err)
		}
	}
	// The seals go first, or a failure could leave them to the next log of that name.
	if err := b.seals.ClearShared(ctx, id); err != nil {
		return fmt.Errorf("remove the seals of %s: %w", id, err)
	}
	for _, stream := range streamsOf(id) {
		if err := b.removeStream(ctx, stream); err != nil {
			return fmt.Errorf("remove %s: %w", id, err)
		}
	}
	b.consumers.Forget(ctx, id)
	return nil
}

// finishRemoval completes an interrupted Remove before the log is recreated. Its marker would otherwise cause the new
// log to be removed.
func (b *Broker) finishRemoval(ctx context.Context, id geo.CommitLog) error {
	defer b.configs.Lock(id.Stream())()
	for _, stream := range streamsOf(id) {
		if !datadir.Removing(b.cfg.Data, stream) {
			continue
		}
		if err := b.removeStream(ctx, stream); err != nil {
			return fmt.Errorf("finish its removal: %w", err)
		}
	}
	return nil
}

// removeAuxiliary removes a stream that is not a log.
func (b *Broker) removeAuxiliary(ctx context.Context, stream string) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	defer b.configs.Lock(stream)()
	if !b.cfg.clustered() {
		if err := datadir.NoteRemoval(b.cfg.Data, stream); err != nil {
			return fmt.Errorf("remove %s: %w", stream, err)
		}
	}
	if err := b.removeStream(ctx, stream); err != nil {
		return fmt.Errorf("remove %s: %w", stream, err)
	}
	return nil
}

func (b *Broker) removeStream(ctx context.Context, stream string) error {
	err := jsapi.Retry(ctx, func() error { return b.api.Call(ctx, "STREAM.DELETE."+stream, nil, nil) })
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		err = nil
		if !b.cfg.clustered() {
			// Any remaining files belong to no stream.
			err = os.RemoveAll(datadir.Stream(b.cfg.Data, stream))
		}
	}
	if err != nil {
		return err
	}
	if err := datadir.AwaitGone(ctx, datadir.Stream(b.cfg.Data, stream)); err != nil {
		return err
	}
	// Only now is it certain that the server has renamed the directory.
	if err := datadir.AwaitGone(ctx, datadir.Removed(b.cfg.Data, stream)...); err != nil {
		return err
	}
	b.blocks.Forget(stream)
	if b.cfg.clustered() {
		return nil
	}
	return datadir.ForgetRemoval(b.cfg.Data, stream)
}
