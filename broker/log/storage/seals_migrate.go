package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// A dedicated stream is authoritative while it exists, because 0.4.0 uses no other, and creates it if it is missing. A
// migration to the shared stream therefore takes effect when it deletes the dedicated one. Until then the seals in the
// shared stream may be incomplete or stale.

const (
	migrationInterval = time.Second
	// settledInterval is the time between two rounds if there is nothing to migrate and no broker changes its release.
	settledInterval = 30 * time.Second
	// lockTimeout limits the steps of a move that block the writers of a log's seals.
	lockTimeout = 10 * time.Second
)

// StartMigration keeps the seals of the replicated logs that this clustered broker leads in the streams that all brokers
// support, until stop is called. It reports lasting failures through ctx.
func (s *SealStreams) StartMigration(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() { s.runMigration(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

func (s *SealStreams) runMigration(ctx context.Context) {
	var settledAt time.Time
	for ok := true; ok; ok = sys.Tick(ctx, migrationInterval) {
		if s.Versions.Upgraded() && time.Since(settledAt) < settledInterval {
			continue
		}
		settled, err := s.migrateAll(ctx)
		sys.Task{Name: "migrate the seals of logs"}.Report(ctx, err)
		settledAt = time.Time{}
		if settled && err == nil {
			settledAt = time.Now()
		}
	}
}

func (s *SealStreams) migrateAll(ctx context.Context) (settled bool, failed error) {
	settled = s.Versions.Upgraded()
	if s.Versions.Outdated() {
		defer s.names.Store(nil) // brokers are creating dedicated streams
	}
	names, err := s.API.Names(ctx)
	if jsapi.Temporary(err) {
		return false, nil // the status reports a cluster without a leader
	}
	if err != nil {
		return false, err
	}
	slices.Sort(names)
	s.names.Store(&names)
	for _, name := range names {
		id, err := geo.ParseCommitLog(name)
		if err != nil {
			continue
		}
		_, dedicated := slices.BinarySearch(names, SealStream(id))
		moved, err := s.migrate(ctx, id, dedicated)
		if err != nil {
			failed = fmt.Errorf("%s: %w", id, err)
		}
		settled = settled && !moved
	}
	return settled, cmp.Or(failed, s.resizeShared(ctx))
}

// migrate moves the seals of one log if that is due, and reports whether it was.
func (s *SealStreams) migrate(ctx context.Context, id geo.CommitLog, dedicated bool) (bool, error) {
	if !s.API.Leads(id.Stream()) {
		s.movingOut.Delete(id) // the next leader's sealer or link adds the remaining seals
		return false, nil
	}
	_, resumes := s.movingOut.Load(id)
	out := resumes || (!dedicated && s.Versions.Outdated())
	in := dedicated && s.Versions.Upgraded()
	if !out && !in {
		return false, nil
	}
	info, err := s.API.Current(ctx, id.Stream())
	switch {
	case err != nil || info.Config.Metadata[jsapi.MetaRole] == "":
		return false, jsapi.IgnoreNoStream(err)
	case out:
		return true, s.moveOut(ctx, id, &info.Config)
	case info.Config.Replicas > 1:
		return true, jsapi.IgnoreNoStream(s.moveIn(ctx, id))
	}
	return false, nil
}

// resizeShared adapts the number of the shared stream's copies after brokers have been added or removed.
func (s *SealStreams) resizeShared(ctx context.Context) error {
	if !s.Versions.Upgraded() || !s.API.Leads(jsapi.SharedSeals) {
		return nil
	}
	info, err := s.API.Current(ctx, jsapi.SharedSeals)
	if err != nil {
		return err
	}
	want := info.Config
	want.Replicas = jsapi.StateReplicas(max(s.Brokers, len(s.API.Members())))
	return s.update(ctx, &info.Config, &want)
}

// errMoveInterrupted means that a move must be repeated.
var errMoveInterrupted = errors.New("the log's leader or its seals have changed while they were being moved")

// moveIn moves a log's seals to the shared stream. It blocks writers only at its end.
func (s *SealStreams) moveIn(ctx context.Context, id geo.CommitLog) error {
	if err := s.openShared(ctx); err != nil {
		return err
	}
	from, to := s.dedicated(id), s.shared(id)
	s.movingIn.Store(id, true)
	defer s.movingIn.Delete(id)
	// Another leader may complete the move at any time. Only the seals that were in the shared stream while the dedicated
	// one still existed, and this broker was the leader, are known to be leftovers.
	leftover, err := to.newest(ctx)
	if err != nil {
		return err
	}
	if _, err := s.API.Current(ctx, from.stream); err != nil {
		return err
	}
	if !s.API.Leads(id.Stream()) {
		return errMoveInterrupted
	}
	if leftover != nil {
		if err := to.removeBefore(ctx, leftover.Sequence+1); err != nil {
			return err
		}
	}
	next, err := s.copy(ctx, id, from, to, 1)
	if err != nil {
		return err
	}
	defer s.writing.Lock(id.Stream())()
	if _, err := s.copy(ctx, id, from, to, next); err != nil {
		return err
	}
	original, originalErr := from.newest(ctx)
	copied, copyErr := to.newest(ctx)
	if err := cmp.Or(originalErr, copyErr); err != nil {
		return err
	}
	_, valid := s.movingIn.Load(id)
	if !valid || !original.equal(copied) || !s.API.Leads(id.Stream()) || !s.Versions.Upgraded() {
		return errMoveInterrupted
	}
	// A request that times out can still take effect, so writers stay blocked while it is repeated.
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	return jsapi.Retry(ctx, func() error { return s.API.Call(ctx, "STREAM.DELETE."+from.stream, nil, nil) })
}

// moveOut moves a log's seals to a new dedicated stream. After an error, the next call continues.
func (s *SealStreams) moveOut(ctx context.Context, id geo.CommitLog, log *server.StreamConfig) error {
	defer s.writing.Lock(id.Stream())()
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	dedicated, err := s.Dedicated(ctx, id)
	if err != nil {
		return err
	}
	if !dedicated {
		s.movingOut.Store(id, true)
		want := s.dedicatedConfig(id, log.Replicas)
		want.Placement = log.Placement
		if err := s.create(ctx, want); err != nil {
			return err
		}
	}
	if _, ours := s.movingOut.Load(id); !ours {
		return nil // a broker of 0.4.0 has created it, and may have dropped seals that the shared stream still has
	}
	// A broker that has not created its copy of the new stream yet denies that it exists.
	retryable := func(err error) bool { return jsapi.Temporary(err) || jsapi.HasCode(err, jsapi.CodeStreamNotFound) }
	err = sys.Retry(ctx, sys.Backoff{Min: 50 * time.Millisecond}, retryable, func() error { return s.fillDedicated(ctx, id) })
	if err != nil {
		return err
	}
	s.movingOut.Delete(id)
	return s.ClearShared(ctx, id)
}

// fillDedicated copies the shared seals that follow the newest dedicated one.
func (s *SealStreams) fillDedicated(ctx context.Context, id geo.CommitLog) error {
	from, to := s.shared(id), s.dedicated(id)
	last, err := from.newest(ctx)
	if last == nil {
		return jsapi.IgnoreNoStream(err)
	}
	copied, err := to.newest(ctx)
	if err != nil {
		return err
	}
	next := uint64(1)
	if copied != nil {
		following, err := from.next(ctx, copied.block+1, last.block)
		if following == nil {
			return err
		}
		next = following.Sequence
	}
	_, err = s.copy(ctx, id, from, to, next)
	return err
}

// copy copies the seals from a sequence on, while this broker leads the log. It returns the sequence at which to continue.
func (s *SealStreams) copy(ctx context.Context, id geo.CommitLog, from, to sealStore, sequence uint64) (uint64, error) {
	for {
		seal, err := from.first(ctx, sequence)
		if seal == nil {
			return sequence, err
		}
		if !s.API.Leads(id.Stream()) {
			return sequence, errMoveInterrupted
		}
		if err := to.put(ctx, seal.block, seal.Data); err != nil {
			return sequence, fmt.Errorf("block %d: %w", seal.block, err)
		}
		sequence = seal.Sequence + 1
	}
}

// OnlyShared reports whether a log has seals in the shared stream that 0.4.0 would not find.
func (s *SealStreams) OnlyShared(ctx context.Context, id geo.CommitLog) (bool, error) {
	if s.API.Standalone {
		return false, nil
	}
	shared, err := s.shared(id).newest(ctx)
	if shared == nil {
		return false, jsapi.IgnoreNoStream(err)
	}
	dedicated, err := s.dedicated(id).newest(ctx)
	return dedicated == nil || dedicated.block < shared.block, jsapi.IgnoreNoStream(err)
}
