package broker

import (
	"context"
	"errors"
	"fmt"
	"os"

	"geomq/broker/datafolder"
	"geomq/broker/journals"
	"geomq/broker/jsapi"
	"geomq/broker/seals"
	"geomq/geo"
)

// deletionsStream is the journal in which a log's deletions are recorded.
func deletionsStream(id geo.CommitLog) string { return journals.Stream("DELETIONS-" + id.Stream()) }

// streamsOf are all streams that belong to a log.
func streamsOf(id geo.CommitLog) []string {
	return []string{id.Stream(), seals.Stream(id), deletionsStream(id)}
}

// Remove takes away a replica with its seals and its record of deletions. It
// returns when no file of theirs is left on this server, so that OpenReplica
// makes an empty one. An origin is refused with ErrRole. Removing what is gone
// does nothing; after an error or a crash, call it again.
func (b *Broker) Remove(ctx context.Context, id geo.CommitLog) error {
	return b.remove(ctx, id, Replica)
}

// RemoveOrigin does what Remove does with an origin, so that OpenOrigin makes an
// empty one. What it held and nobody else has is lost.
func (b *Broker) RemoveOrigin(ctx context.Context, id geo.CommitLog) error {
	return b.remove(ctx, id, Origin)
}

func (b *Broker) remove(ctx context.Context, id geo.CommitLog, role Role) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	defer b.configs.Lock(id.Stream())()
	if log, err := b.Lookup(ctx, id); err == nil && log.role != role {
		return fmt.Errorf("remove %s: %w: it is of role %s", id, ErrRole, log.role)
	} else if err != nil && !errors.Is(err, ErrNoLog) {
		return err
	}
	for _, stream := range streamsOf(id) {
		if b.cfg.clustered() {
			break // what is to be removed is the cluster's knowledge
		}
		if err := datafolder.NoteRemoval(b.cfg.Data, stream); err != nil {
			return fmt.Errorf("remove %s: %w", id, err)
		}
	}
	for _, stream := range streamsOf(id) {
		if err := b.removeStream(ctx, stream); err != nil {
			return fmt.Errorf("remove %s: %w", id, err)
		}
	}
	return nil
}

// Discard does what Remove does, in the data folder of a Broker that is not
// running.
func Discard(data string, id geo.CommitLog) error {
	for _, stream := range streamsOf(id) {
		if err := os.RemoveAll(datafolder.Stream(data, stream)); err != nil {
			return fmt.Errorf("discard %s: %w", id, err)
		}
	}
	return nil
}

// finishRemoval does what an earlier Remove has left, before the log is made
// again: the note would otherwise outlive it and remove what is written now.
func (b *Broker) finishRemoval(ctx context.Context, id geo.CommitLog) error {
	defer b.configs.Lock(id.Stream())()
	for _, stream := range streamsOf(id) {
		if !datafolder.Removing(b.cfg.Data, stream) {
			continue
		}
		if err := b.removeStream(ctx, stream); err != nil {
			return fmt.Errorf("finish its removal: %w", err)
		}
	}
	return nil
}

// removeBeside removes a stream that stands beside logs.
func (b *Broker) removeBeside(ctx context.Context, stream string) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.StartTimeout)
	defer cancel()
	defer b.configs.Lock(stream)()
	if !b.cfg.clustered() {
		if err := datafolder.NoteRemoval(b.cfg.Data, stream); err != nil {
			return fmt.Errorf("remove %s: %w", stream, err)
		}
	}
	if err := b.removeStream(ctx, stream); err != nil {
		return fmt.Errorf("remove %s: %w", stream, err)
	}
	return nil
}

func (b *Broker) removeStream(ctx context.Context, stream string) error {
	// An older removal in the way would make the server leave the files.
	if err := datafolder.AwaitGone(ctx, datafolder.Removed(b.cfg.Data, stream)); err != nil {
		return err
	}
	err := jsapi.Retry(ctx, func() error { return b.api.Call(ctx, "STREAM.DELETE."+stream, nil, nil) })
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		err = nil
		if !b.cfg.clustered() {
			// Whatever lies there belongs to no stream.
			err = os.RemoveAll(datafolder.Stream(b.cfg.Data, stream))
		}
	}
	if err != nil {
		return err
	}
	if err := datafolder.AwaitGone(ctx, datafolder.Stream(b.cfg.Data, stream), datafolder.Removed(b.cfg.Data, stream)); err != nil {
		return err
	}
	if b.cfg.clustered() {
		return nil
	}
	return datafolder.ForgetRemoval(b.cfg.Data, stream)
}
