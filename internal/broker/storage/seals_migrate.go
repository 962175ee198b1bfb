package storage

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/internal/base/sys"
	"geomq/internal/broker/jsapi"
)

// A dedicated stream is authoritative while it exists, because 0.4.0 uses no other, and creates it if it is missing. A
// migration to the shared stream therefore takes effect when it deletes the dedicated one. Until then the seals in the
// shared stream may be incomplete or stale.

const (
	migrationInterval = time.Second
	// settledInterval is the time between two rounds if there is nothing to migrate and no broker changes its release.
	settledInterval = 30 * time.Second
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
	due := s.Versions.Outdated()
	if dedicated {
		due = s.Versions.Upgraded()
	}
	if !due || !s.API.Leads(id.Stream()) {
		return false, nil
	}
	info, err := s.API.Current(ctx, id.Stream())
	switch {
	case err != nil || info.Config.Metadata[jsapi.MetaRole] == "":
		return false, ignoreMissing(err)
	case !dedicated:
		return true, s.open(ctx, id, info.Config.Replicas, info.Config.Placement)
	case info.Config.Replicas > 1:
		return true, ignoreMissing(s.moveIn(ctx, id))
	}
	return false, nil
}

// resizeShared gives the shared stream more copies after brokers have been added.
func (s *SealStreams) resizeShared(ctx context.Context) error {
	if !s.Versions.Upgraded() || !s.API.Leads(jsapi.SharedSeals) {
		return nil
	}
	info, err := s.API.Current(ctx, jsapi.SharedSeals)
	if err != nil {
		return err
	}
	want := info.Config
	want.Replicas = max(want.Replicas, jsapi.StateReplicas(s.Brokers))
	return s.update(ctx, &info.Config, &want)
}

// moveIn moves a log's seals to the shared stream. It resumes an interrupted move, and blocks writers only at its end.
func (s *SealStreams) moveIn(ctx context.Context, id geo.CommitLog) error {
	if err := s.openShared(ctx); err != nil {
		return err
	}
	from, to := s.dedicated(id), s.shared(id)
	if err := catchUp(ctx, from, to); err != nil {
		return err
	}
	defer s.writing.Lock(id.Stream())()
	if err := catchUp(ctx, from, to); err != nil {
		return err
	}
	if !s.API.Leads(id.Stream()) || !s.Versions.Upgraded() {
		return nil // another broker may be writing seals
	}
	return s.API.Call(ctx, "STREAM.DELETE."+from.stream, nil, nil)
}

// catchUp makes to a copy of from. Seals are dropped from the newest backwards, so if the newest in to is still valid, all are.
func catchUp(ctx context.Context, from, to sealStore) error {
	copied, err := to.newest(ctx)
	if err != nil {
		return err
	}
	if copied == nil {
		return from.copyTo(ctx, to, 1)
	}
	original, err := from.get(ctx, copied.block)
	if err != nil {
		return err
	}
	if original != nil && bytes.Equal(original.Data, copied.Data) {
		return from.copyTo(ctx, to, original.Sequence+1)
	}
	if err := to.removeBefore(ctx, copied.Sequence+1); err != nil {
		return err
	}
	return from.copyTo(ctx, to, 1)
}

// moveOut copies a log's seals to the dedicated stream that has just been created. If it is interrupted, the log's sealer or
// link adds the remaining ones.
func (s *SealStreams) moveOut(ctx context.Context, id geo.CommitLog) error {
	return ignoreMissing(s.shared(id).copyTo(ctx, s.dedicated(id), 1))
}

// OnlyShared reports whether a log has seals in the shared stream that 0.4.0 would not find.
func (s *SealStreams) OnlyShared(ctx context.Context, id geo.CommitLog) (bool, error) {
	if s.API.Standalone {
		return false, nil
	}
	shared, err := s.shared(id).newest(ctx)
	if shared == nil {
		return false, ignoreMissing(err)
	}
	dedicated, err := s.dedicated(id).newest(ctx)
	return dedicated == nil || dedicated.block < shared.block, ignoreMissing(err)
}
