package node

import (
	"context"
	"sync"

	"geomq/geo"
	"geomq/internal/sys"
)

// taskGroup runs goroutines that stop together.
type taskGroup struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running *sync.WaitGroup
	failed  chan<- error
}

// newTaskGroup returns a group whose tasks outlive ctx, because a graceful shutdown needs them. failed must be buffered.
func newTaskGroup(ctx context.Context, running *sync.WaitGroup, failed chan<- error) *taskGroup {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	return &taskGroup{ctx: ctx, cancel: cancel, running: running, failed: failed}
}

func (g *taskGroup) start(task func(context.Context)) {
	g.running.Go(func() { task(g.ctx) })
}

// startCritical starts a task whose failure stops the node.
func (g *taskGroup) startCritical(task func(context.Context) error) {
	g.running.Go(func() {
		err := task(g.ctx)
		if err == nil {
			return
		}
		select {
		case g.failed <- err:
		default: // an earlier failure stops the node
		}
	})
}

// stop cancels the tasks and waits for them.
func (g *taskGroup) stop() {
	g.cancel()
	g.running.Wait()
}

// startServers starts the tasks that stop last, so that other regions and operators get answers during a shutdown.
func (n *Node) startServers(g *taskGroup) {
	c := n.components
	if c.master == nil {
		g.startCritical(n.unlessStalled(n.responder.listener().Run))
	} else {
		g.start(c.master.Elect)
	}
	g.startCritical(n.responder.ownListener().Run)
	g.start(n.shared.Stall.Run)
	g.start(c.pauses.Run)
	g.start(func(ctx context.Context) { c.confirmations.RunCatchUps(ctx, c.groups) })
	g.startCritical(func(ctx context.Context) error { return c.confirmations.Run(ctx, n.shared.Broker.Conn()) })
	g.startCritical(n.endpoints.admin.Run)
	if n.endpoints.monitor != nil {
		g.startCritical(n.endpoints.monitor.Run)
	}
}

// startWork starts the listeners for clients, the workers and the features.
func (n *Node) startWork(g *taskGroup) {
	c := n.components
	reloads := n.newReloader()
	if n.endpoints.gateway != nil {
		g.startCritical(n.endpoints.gateway.Run)
	}
	if n.endpoints.rocketMQ != nil {
		g.start(n.endpoints.rocketMQ.Run)
	}
	g.startCritical(n.unlessStalled(n.responder.serveConfirms))
	g.startCritical(n.unlessStalled(n.responder.serveFetches))
	g.startCritical(n.unlessStalled(c.status.ServeFailbackChecks))
	g.startCritical(c.recovery.ServeBrokers)
	g.startCritical(n.responder.serveHeartbeats)
	g.start(n.newSupervisor().run)
	g.start(c.failover.Run)
	g.startCritical(c.status.Availability.Run)
	g.start(n.signalReady)
	g.start(c.retention.Run)
	g.start(c.logAdmin.RunLedgerRetention)
	g.start(c.logAdmin.RepublishOrphans)
	g.start(c.eraser.Run)
	g.start(c.replicas.WatchLag)
	g.start(func(ctx context.Context) { sys.Supervise(ctx, n.otherSites, n.dialer.Monitor) })
	g.start(n.linkSockets.Run)
	g.start(c.duplicates.Watch)
	g.start(func(ctx context.Context) { n.credentials.Watch(ctx, n.shared.Gossip.Members, n.events) })
	g.start(c.alerts.Run)
	g.start(c.definitions.Run)
	g.start(n.metadata.sequences.Run)
	g.start(c.commits.Run)
	g.start(c.clientStreams.Run)
	g.start(c.losses.CheckClientStreams)
	g.start(func(ctx context.Context) { n.users.Watch(ctx, reloads.setUsers) })
	g.start(c.broadcast.Run)
	g.start(c.leafs.Run)
	g.start(func(ctx context.Context) { n.integrity.Run(ctx, n.restart.Request) })
	g.start(func(ctx context.Context) { n.parts.Run(ctx, n.restart.Request) })
	g.start(reloads.follow)
	g.start(n.agreement.Run)
}

// unlessStalled suspends serve while the disk is stalled, so that the region's other brokers get its requests.
func (n *Node) unlessStalled(serve func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error { return n.shared.Stall.WhileWorking(ctx, serve) }
}

func (n *Node) newSupervisor() *supervisor {
	c := n.components
	return &supervisor{
		shared: &n.shared, workers: n.workers, events: n.events, restart: &n.restart,
		duplicates: c.duplicates,
		tasks: []func(context.Context){
			n.shared.Role.Run,
			n.followControlLogs,
			c.views.Run,
			c.retired.Run,
			c.recovery.Watch,
			c.recovery.RefreshMarker,
			func(ctx context.Context) { n.shared.Disk.Watch(ctx, n.shared.Gate, c.hasSuccessor) },
			c.recovery.SyncFences,
			c.queues.WatchBrokers,
			c.replicas.ReportEvents,
			c.replicas.WatchDamage,
			c.groups.Run,
			c.groups.Tombstones.Run,
			c.groups.RecordCopyWindows,
			c.balancer.Run,
			c.placement.Run,
			c.buckets.Run,
		},
	}
}

func (n *Node) newReloader() *reloader {
	return &reloader{
		initial: n.initial, settings: n.settings, shared: &n.shared, metadata: n.metadata, planner: n.planner,
		tuning: n.components.replicas.Tuning, broadcast: n.components.broadcast, gateway: n.endpoints.gateway, directory: n.newDirectory,
	}
}

// followControlLogs reads the control log of each region until ctx is cancelled.
func (n *Node) followControlLogs(ctx context.Context) {
	sys.Supervise(ctx, n.followedRegions, func(ctx context.Context, region geo.Region) {
		dispatcher{region: region, shared: &n.shared, metadata: n.metadata, components: n.components}.run(ctx)
	})
}

// followedRegions returns the regions whose control logs are read, and a channel that is closed when they may have changed.
// The decisions of removed regions still apply.
func (n *Node) followedRegions() ([]geo.Region, <-chan struct{}) {
	now, changed := n.settings.Now()
	return append(now.Sites(), n.metadata.membership.Gone()...), changed
}
