package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"geomq/geo"
	"geomq/internal/base/sys"
	"geomq/internal/broker/datadir"
	"geomq/internal/service/diskspace"
	"geomq/internal/service/logs"
)

const (
	// engineCheckInterval is how often the broker's storage engine is checked.
	engineCheckInterval = time.Second
	// restartDelay is the delay between attempts to start the broker.
	restartDelay = 5 * time.Second
	// freeSpaceTimeout is how long a failed broker waits for free disk space.
	freeSpaceTimeout = time.Minute
)

// supervisor restarts a node's broker, and the tasks that depend on it, when its storage engine fails.
type supervisor struct{ *Node }

// runWorkers runs the workers and storage-dependent components until ctx is cancelled. If the storage engine fails, it
// stops them, restarts the broker and starts them again.
func (s supervisor) runWorkers(ctx context.Context) {
	s.disk.UpdateGate(s.gate) // before any log accepts publishes
	for s.duplicates.AwaitAlone(ctx) {
		workCtx, stop := context.WithCancel(ctx)
		var group sync.WaitGroup
		s.workers.start(workCtx)
		group.Go(func() { s.shared.Role.Run(workCtx) })
		group.Go(func() {
			sys.Supervise(workCtx, s.controlLogs, func(ctx context.Context, region geo.Region) { newFollower(s.Node, region).Run(ctx) })
		})
		group.Go(func() { s.views.Run(workCtx) })
		group.Go(func() { s.retired.Run(workCtx) })
		group.Go(func() { s.recovery.Watch(workCtx) })
		group.Go(func() { s.disk.Watch(workCtx, s.gate, s.hasSuccessor) })
		group.Go(func() { s.recovery.SyncFences(workCtx) })
		group.Go(func() { s.queues.WatchBrokers(workCtx) })
		group.Go(func() { s.replicas.ReportEvents(workCtx) })
		group.Go(func() { s.replicas.WatchBlocks(workCtx) })
		group.Go(func() { s.groups.Run(workCtx) })
		group.Go(func() { s.groups.Tombstones.Run(workCtx) })
		group.Go(func() { s.balancer.Run(workCtx) })
		group.Go(func() { s.placement.Run(workCtx) })
		group.Go(func() { s.buckets.Run(workCtx) })
		failing := s.awaitFailure(ctx)
		stop()
		s.workers.stop()
		group.Wait()
		if failing != nil {
			s.restartBroker(ctx, failing)
		}
	}
}

// controlLogs returns the regions whose control logs are read, and a channel that is closed when they may have changed.
// The decisions of removed regions still apply.
func (s supervisor) controlLogs() ([]geo.Region, <-chan struct{}) {
	now, changed := s.settings.Now()
	return append(now.Sites(), s.membership.Gone()...), changed
}

// awaitFailure blocks until the broker must restart and returns the reason, for example that its engine rejects writes
// or a duplicate node has taken over. It returns nil when ctx is cancelled.
func (s supervisor) awaitFailure(ctx context.Context) error {
	for {
		if err := s.duplicates.AwaitSuperseded(ctx, engineCheckInterval); err != nil || ctx.Err() != nil {
			return err
		}
		if err := s.shared.Broker.Failing(); err != nil {
			return err
		}
		if err := s.placement.TakeRestartRequest(); err != nil {
			s.balancer.Leave()
			return err
		}
	}
}

// restartBroker restarts the broker until its engine accepts writes. Publishes stay blocked until the logs are
// reopened.
func (s supervisor) restartBroker(ctx context.Context, why error) {
	s.log.Error("restarting the broker", "error", why)
	if s.gate.For(logs.GateDuplicate) == "" {
		s.events.EngineFailing(why.Error())
	}
	for _, w := range s.workers.all() {
		w.interrupt(why)
	}
	for {
		err := s.shared.Broker.Block(s.logs.Topics())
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
		s.log.Error("could not start the broker, retrying", "error", err)
		if !sys.Sleep(ctx, restartDelay) {
			return
		}
	}
}

// restartNode restarts the whole node once its disk accepts writes, and blocks until ctx is cancelled. A failed sync may have
// lost any unsynced write, so the node needs all the checks of a start after a power cut.
func (s supervisor) restartNode(ctx context.Context) {
	sys.Poll(ctx, restartDelay, func() bool {
		if err := s.shared.DataDir.Marker.MarkSyncFailed(); err != nil {
			s.log.Error("waiting for the disk to accept writes; check the volume and the kernel log", "error", err)
			return false
		}
		s.restart.Request()
		return true
	})
	<-ctx.Done()
}

// awaitFreeSpace waits while the disk is full, because a new engine would fail too. The wait is bounded, because a
// failed engine cannot serve reads either. It returns false if ctx is cancelled.
func (s supervisor) awaitFreeSpace(ctx context.Context) bool {
	began := time.Now()
	sys.Poll(ctx, diskspace.CheckInterval, func() bool {
		s.disk.UpdateGate(s.gate)
		return s.disk.Refusal() == "" || time.Since(began) > freeSpaceTimeout
	})
	return ctx.Err() == nil
}

// hasSuccessor reports whether other brokers can take over this node's logs.
func (s supervisor) hasSuccessor(ctx context.Context) bool {
	if s.balancer.HasSuccessor(ctx) {
		return true
	}
	return s.master != nil && s.master.HasSuccessor(ctx)
}
