package node

import (
	"context"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/diskspace"
	"geomq/internal/groups"
	"geomq/internal/logs"
	"geomq/internal/sys"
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
func (n supervisor) runWorkers(ctx context.Context) {
	n.disk.UpdateGate(n.gate) // before any log accepts publishes
	for n.duplicates.AwaitAlone(ctx) {
		workCtx, stop := context.WithCancel(ctx)
		var group sync.WaitGroup
		n.workers.start(workCtx)
		group.Go(func() { n.role.Run(workCtx) })
		group.Go(func() {
			sys.Supervise(workCtx, n.controlLogs, func(ctx context.Context, region geo.Region) { newFollower(n.Node, region).Run(ctx) })
		})
		group.Go(func() { n.views.Run(workCtx) })
		group.Go(func() { n.retired.Run(workCtx) })
		group.Go(func() { n.recovery.Watch(workCtx) })
		group.Go(func() { n.disk.Watch(workCtx, n.gate, n.hasSuccessor) })
		group.Go(func() { n.recovery.SyncFences(workCtx) })
		group.Go(func() { n.queues.WatchBrokers(workCtx) })
		group.Go(func() { n.replicas.ReportEvents(workCtx) })
		group.Go(func() { n.replicas.WatchBlocks(workCtx) })
		group.Go(func() { n.groups.Run(workCtx) })
		group.Go(func() { groups.Tombstones{Coordinator: n.groups}.Run(workCtx) })
		group.Go(func() { n.balancer.Run(workCtx) })
		group.Go(func() { n.placement.Run(workCtx) })
		group.Go(func() { n.buckets.Run(workCtx) })
		failing := n.awaitFailure(ctx)
		stop()
		n.workers.stop()
		group.Wait()
		if failing != nil {
			n.restartBroker(ctx, failing)
		}
	}
}

// controlLogs returns the regions whose control logs are read, and a channel that is closed when they may have changed.
// The decisions of removed regions still apply.
func (n supervisor) controlLogs() ([]geo.Region, <-chan struct{}) {
	now, changed := n.settings.Now()
	return append(now.Sites(), n.membership.Gone()...), changed
}

// awaitFailure blocks until the broker must restart and returns the reason, for example that its engine rejects writes
// or a duplicate node has taken over. It returns nil when ctx is cancelled.
func (n supervisor) awaitFailure(ctx context.Context) error {
	for {
		if err := n.duplicates.AwaitSuperseded(ctx, engineCheckInterval); err != nil || ctx.Err() != nil {
			return err
		}
		if err := n.broker.Failing(); err != nil {
			return err
		}
		if err := n.placement.TakeRestartRequest(); err != nil {
			n.balancer.Leave()
			return err
		}
	}
}

// restartBroker restarts the broker until its engine accepts writes. Publishes stay blocked until the logs are
// reopened.
func (n supervisor) restartBroker(ctx context.Context, why error) {
	n.log.Error("restarting the broker", "error", why)
	if n.gate.For(logs.GateDuplicate) == "" {
		n.events.Record(control.Record{Kind: control.EngineFailing, Key: string(control.EngineFailing) + "/" + n.cfg.Node, Text: why.Error()})
	}
	for _, w := range n.workers.all() {
		w.interrupt(why)
	}
	for {
		err := n.broker.Block(n.logs.Topics())
		if err == nil && !n.awaitFreeSpace(ctx) {
			return
		}
		if err == nil {
			err = n.broker.Restart(ctx)
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		n.log.Error("could not start the broker, retrying", "error", err)
		if !sys.Sleep(ctx, restartDelay) {
			return
		}
	}
}

// awaitFreeSpace waits while the disk is full, because a new engine would fail too. The wait is bounded, because a
// failed engine cannot serve reads either. It returns false if ctx is cancelled.
func (n supervisor) awaitFreeSpace(ctx context.Context) bool {
	for began := time.Now(); ; {
		if n.disk.UpdateGate(n.gate); n.disk.Refusal() == "" || time.Since(began) > freeSpaceTimeout {
			return ctx.Err() == nil
		}
		if !sys.Sleep(ctx, diskspace.CheckInterval) {
			return false
		}
	}
}

// hasSuccessor reports whether other brokers can take over this node's logs.
func (n supervisor) hasSuccessor(ctx context.Context) bool {
	return n.balancer.HasSuccessor(ctx) || n.master != nil && n.master.HasSuccessor(ctx)
}
