package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/broker/log/storage"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// A move takes the seals of a replicated log from its dedicated stream, which is a Raft group, to the cluster's shared stream.
// The dedicated stream is authoritative while it exists. The order matters:
//
//  1. Remove the log's seals from the shared stream. They are left from an earlier attempt, and may be stale.
//  2. Copy the seals, while writers add more.
//  3. Block the writers, and copy the rest. After a crash up to here, the next leader begins again.
//  4. Delete the dedicated stream. From now on, readers and writers use the shared one.

const (
	moveInterval = time.Second
	// settledInterval replaces moveInterval after a round that had nothing to move. The broker may yet become the leader of a log
	// whose previous leader has not moved its seals.
	settledInterval = 30 * time.Second
	// deleteTimeout limits step 4.
	deleteTimeout = 10 * time.Second
)

// errMoveInterrupted means that a move must be repeated.
var errMoveInterrupted = errors.New("the log's leader or its seals have changed while they were being moved")

// MoveSeals moves the seals of the replicated logs that a clustered broker leads to the shared stream, until ctx is cancelled.
// It reports lasting failures through ctx.
func MoveSeals(ctx context.Context, seals *storage.SealStreams) {
	sys.Poll(ctx, moveInterval, seals.AllReported) // the shared stream cannot be created earlier
	for ctx.Err() == nil {
		settled, err := moveAll(ctx, seals)
		sys.Task{Name: "migrate the seals of logs"}.Report(ctx, err)
		if settled && err == nil {
			sys.Sleep(ctx, settledInterval)
		} else {
			sys.Tick(ctx, moveInterval)
		}
	}
}

// moveAll reports whether it has found nothing to move. It continues after a failure, and returns the first one.
func moveAll(ctx context.Context, seals *storage.SealStreams) (settled bool, failed error) {
	names, err := seals.List(ctx)
	if jsapi.Temporary(err) {
		return false, nil // the status reports a cluster without a leader
	}
	if err != nil {
		return false, err
	}
	settled = true
	for _, name := range names {
		id, err := geo.ParseCommitLog(name)
		if err != nil {
			continue
		}
		if _, dedicated := slices.BinarySearch(names, storage.SealStream(id)); !dedicated || !seals.API.Leads(name) {
			continue
		}
		info, err := seals.API.Current(ctx, name)
		if err == nil && info.Config.Metadata[jsapi.MetaRole] != "" && info.Config.Replicas > 1 {
			settled = false
			err = move(ctx, seals, id)
		}
		if err := jsapi.IgnoreNoStream(err); err != nil {
			failed = cmp.Or(failed, fmt.Errorf("%s: %w", id, err))
		}
	}
	return settled, failed
}

// move moves the seals of one log.
func move(ctx context.Context, seals *storage.SealStreams, id geo.CommitLog) error {
	if err := seals.OpenShared(ctx); err != nil {
		return err
	}
	dropped, stopWatching := seals.WatchDrops(id) // the move would bring dropped seals back
	defer stopWatching()
	m := sealMove{api: seals.API, id: id, next: 1}
	m.from, m.to = seals.Stores(id)
	if err := m.removeLeftovers(ctx); err != nil {
		return err
	}
	if err := m.copy(ctx); err != nil {
		return err
	}

	defer seals.BlockWriters(id)()
	if err := m.copy(ctx); err != nil {
		return err
	}
	original, originalErr := m.from.Newest(ctx)
	copied, copyErr := m.to.Newest(ctx)
	if err := cmp.Or(originalErr, copyErr); err != nil {
		return err
	}
	if dropped() || !original.Equal(copied) || !m.leads() {
		return errMoveInterrupted
	}
	// A request that times out can still take effect, so writers stay blocked while it is repeated.
	ctx, cancel := context.WithTimeout(ctx, deleteTimeout)
	defer cancel()
	return jsapi.Retry(ctx, func() error { return m.api.Call(ctx, "STREAM.DELETE."+storage.SealStream(id), nil, nil) })
}

// sealMove is one attempt to move the seals of a log.
type sealMove struct {
	api      *jsapi.Client
	id       geo.CommitLog
	from, to storage.SealStore
	next     uint64 // the sequence in from at which copy continues
}

func (m *sealMove) leads() bool { return m.api.Leads(m.id.Stream()) }

// removeLeftovers is step 1. Another leader may complete the move at any time. Only the seals that were in the shared stream
// while the dedicated one still existed, and this broker was the leader, are known to be leftovers.
func (m *sealMove) removeLeftovers(ctx context.Context) error {
	leftover, err := m.to.Newest(ctx)
	if err != nil {
		return err
	}
	if _, err := m.api.Current(ctx, storage.SealStream(m.id)); err != nil {
		return err
	}
	if !m.leads() {
		return errMoveInterrupted
	}
	if leftover == nil {
		return nil
	}
	return m.to.RemoveBefore(ctx, leftover.Sequence+1)
}

// copy copies the seals that it has not copied yet, while this broker leads the log.
func (m *sealMove) copy(ctx context.Context) error {
	for {
		seal, err := m.from.First(ctx, m.next)
		if seal == nil {
			return err
		}
		if !m.leads() {
			return errMoveInterrupted
		}
		if err := m.to.Put(ctx, seal.Block, seal.Data); err != nil {
			return fmt.Errorf("block %d: %w", seal.Block, err)
		}
		m.next = seal.Sequence + 1
	}
}
