package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"geomq/broker/server/datadir"
	"geomq/internal/node/replication/controllog"
	"geomq/internal/node/replication/recovery"
	"geomq/internal/node/service"
	"geomq/internal/node/service/diskspace"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// engineCheckInterval is how often the broker's storage is checked.
	engineCheckInterval = time.Second
	// restartDelay is the delay between attempts to start the broker.
	restartDelay = 5 * time.Second
	// freeSpaceTimeout is how long a failed broker waits for free disk space.
	freeSpaceTimeout = time.Minute
)

// supervisor restarts a node's broker, and the tasks that depend on it, when JetStream or the shard of its single
// copies fails. It only records an event for a shard that the storage engine opens again by itself.
type supervisor struct {
	shared     *service.Shared
	workers    *workerSet
	duplicates *recovery.DuplicateGuard
	events     controllog.Recorder
	restart    *restartSignal
	tasks      []func(context.Context) // restarted with the broker
}

// run runs the workers and the tasks until ctx is cancelled. If the broker fails, it
// stops them, restarts the broker and starts them again.
func (s *supervisor) run(ctx context.Context) {
	s.shared.Disk.UpdateGate(s.shared.Gate) // before any log accepts publishes
	for s.duplicates.AwaitAlone(ctx) {
		workCtx, stop := context.WithCancel(ctx)
		var group sync.WaitGroup
		s.workers.start(workCtx)
		for _, task := range s.tasks {
			group.Go(func() { task(workCtx) })
		}
		failing := s.awaitFailure(ctx)
		stop()
		s.workers.stop()
		group.Wait()
		if failing != nil {
			s.restartBroker(ctx, failing)
		}
	}
}

// awaitFailure blocks until the broker must restart and returns the reason, for example that it rejects writes
// or a duplicate node has taken over. It returns nil when ctx is cancelled.
func (s *supervisor) awaitFailure(ctx context.Context) error {
	for {
		if err := s.duplicates.AwaitSuperseded(ctx, engineCheckInterval); err != nil || ctx.Err() != nil {
			return err
		}
		if err := s.shared.Broker.Engine().Failing(); err != nil {
			return err
		}
		if err := s.shared.Broker.Store().TakeFailure(); err != nil {
			s.events.EngineFailing(err.Error())
		}
	}
}

// restartBroker restarts the broker until it accepts writes. Publishes stay blocked until the logs are
// reopened.
func (s *supervisor) restartBroker(ctx context.Context, why error) {
	s.shared.Log.Error("restarting the broker", "error", why)
	if s.shared.Gate.For(logs.GateDuplicate) == "" {
		s.events.EngineFailing(why.Error())
	}
	for _, w := range s.workers.all() {
		w.interrupt(why)
	}
	for {
		err := s.shared.Broker.Block(s.shared.Configured.Topics())
		if err == nil && !s.awaitFreeSpace(ctx) {
			return
		}
		if err == nil {
			err = s.shared.Broker.Restart(ctx)
		}
		if errors.Is(err, datadir.ErrSyncFailed) {
			s.restartNode(ctx)
			return
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		s.shared.Log.Error("could not start the broker, retrying", "error", err)
		if !sys.Sleep(ctx, restartDelay) {
			return
		}
	}
}

// restartNode restarts the whole node once its disk accepts writes, and blocks until ctx is cancelled. A failed sync may have
// lost any unsynced write, so the node needs all the checks of a start after a power cut.
func (s *supervisor) restartNode(ctx context.Context) {
	sys.Poll(ctx, restartDelay, func() bool {
		if err := s.shared.DataDir.Marker.MarkSyncFailed(); err != nil {
			s.shared.Log.Error("waiting for the disk to accept writes; check the volume and the kernel log", "error", err)
			return false
		}
		s.restart.Request()
		return true
	})
	<-ctx.Done()
}

// awaitFreeSpace waits while the disk is full, because a restarted broker would fail too. The wait is bounded, because a
// failed broker cannot serve reads either. It returns false if ctx is cancelled.
func (s *supervisor) awaitFreeSpace(ctx context.Context) bool {
	began := time.Now()
	sys.Poll(ctx, diskspace.CheckInterval, func() bool {
		s.shared.Disk.UpdateGate(s.shared.Gate)
		return s.shared.Disk.Refusal() == "" || time.Since(began) > freeSpaceTimeout
	})
	return ctx.Err() == nil
}
