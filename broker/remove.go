package broker

import (
	"context"
	"errors"
	"fmt"
	"os"

	"geomq/broker/log/logdef"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// Remove deletes a replica with its seals and deletion journal. It waits until their files are gone from this server,
// so that OpenReplica creates an empty log. It returns ErrRole for an origin. Remove is idempotent; repeat it after an
// error or a crash.
func (b *Broker) Remove(ctx context.Context, id geo.CommitLog) error {
	return b.remove(ctx, id, logdef.Replica)
}

// RemoveOrigin is Remove for an origin. Entries that have not been replicated are lost.
func (b *Broker) RemoveOrigin(ctx context.Context, id geo.CommitLog) error {
	return b.remove(ctx, id, logdef.Origin)
}

func (b *Broker) remove(ctx context.Context, id geo.CommitLog, role logdef.Role) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	defer b.configs.Lock(id.Stream())()
	if log, err := b.Lookup(ctx, id); err == nil && log.role != role {
		return fmt.Errorf("remove %s: %w: its role is %s", id, logdef.ErrRole, log.role)
	} else if err != nil && !errors.Is(err, ErrNoLog) {
		return err
	}
	if err := b.store.Remove(ctx, id); err != nil {
		return fmt.Errorf("remove %s: %w", id, err)
	}
	return nil
}

// removeMirror removes a bucket's stream.
func (b *Broker) removeMirror(ctx context.Context, stream string) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	defer b.configs.Lock(stream)()
	remove := b.removeFiles
	if b.cfg.clustered() { // it records the removal in its meta group, and another broker may create the stream again at once
		remove = b.deleteStream
	}
	if err := jsapi.IgnoreNoStream(remove(ctx, stream)); err != nil {
		return fmt.Errorf("remove %s: %w", stream, err)
	}
	return nil
}

func (b *Broker) deleteStream(ctx context.Context, stream string) error {
	return jsapi.Retry(ctx, func() error { return b.api.Call(ctx, "STREAM.DELETE."+stream, nil, nil) })
}

// removeFiles deletes a stream of a standalone broker, and waits until its files are gone.
func (b *Broker) removeFiles(ctx context.Context, stream string) error {
	if err := datadir.NoteRemoval(b.cfg.Data, stream); err != nil {
		return err
	}
	err := b.deleteStream(ctx, stream)
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) { // any remaining files belong to no stream
		err = os.RemoveAll(datadir.Stream(b.cfg.Data, stream))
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
	return datadir.ForgetRemoval(b.cfg.Data, stream)
}
