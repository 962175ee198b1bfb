package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"geomq/geo"
)

// Run serves until ctx is cancelled, shuts down and returns nil. It must be called only once. It returns an error if a
// component fails, or if an operation requires a restart, which the package-level Run handles.
func (n *Node) Run(ctx context.Context) error {
	if err := n.open(ctx); err != nil {
		if ctx.Err() != nil {
			err = nil // startup was cancelled
		}
		return errors.Join(err, n.close())
	}
	n.catalog.ready.Store(true)
	n.records.Added = n.events.LedgerAdded
	n.events.Started(n.opts.Version, n.dataDir.Marker.Previous())
	n.queues.AnnounceAll()
	workCtx, stopWork := context.WithCancel(context.WithoutCancel(ctx))
	serveCtx, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServing()
	defer stopWork()
	failed := make(chan error, 8) // one slot for each caller of report
	var serving sync.WaitGroup
	if n.master == nil {
		serving.Go(func() { report(failed, n.listener().Run(serveCtx)) })
	} else {
		serving.Go(func() { n.master.Elect(serveCtx) })
	}
	serving.Go(func() { report(failed, n.ownListener().Run(serveCtx)) })
	serving.Go(func() { report(failed, n.admin.Run(serveCtx)) })
	if n.monitor != nil {
		serving.Go(func() { report(failed, n.monitor.Run(serveCtx)) })
	}
	if n.gateway != nil {
		n.tasks.Go(func() { report(failed, n.gateway.Run(workCtx)) })
	}
	n.tasks.Go(func() { report(failed, n.serveConfirms(workCtx)) })
	n.tasks.Go(func() { report(failed, n.serveFetches(workCtx)) })
	n.tasks.Go(func() { report(failed, n.status.ServeFailbackChecks(workCtx)) })
	n.tasks.Go(func() { n.runWorkers(workCtx) })
	n.tasks.Go(func() { n.failover.Run(workCtx) })
	n.tasks.Go(func() { n.signalReady(workCtx) })
	n.tasks.Go(func() { n.ledger.RunRetention(workCtx) })
	n.tasks.Go(func() { n.replicas.WatchLag(workCtx) })
	n.tasks.Go(func() { n.duplicates.Watch(workCtx) })
	n.tasks.Go(func() { n.credentials.Watch(workCtx, n.members.Members, n.events) })
	n.tasks.Go(func() { n.alerts.Run(workCtx) })
	n.tasks.Go(func() { n.definitions.Run(workCtx) })
	n.tasks.Go(func() { n.clientStreams.Run(workCtx) })
	n.tasks.Go(func() { n.users.Watch(workCtx, reloader{n}.setUsers) })
	n.tasks.Go(func() { n.broadcast.Run(workCtx) })
	n.tasks.Go(func() { n.leafs.Run(workCtx) })
	n.tasks.Go(func() { reloader{n}.follow(workCtx) })
	var err error
	select {
	case <-ctx.Done():
	case err = <-failed:
	case <-n.restart.done:
		err = errRestart
	case <-n.members.Moved():
		err = errRestart
	}
	if own := n.workers.Find(geo.ControlLog(n.cfg.Region)); own != nil && own.IsOrigin() && own.Opened() { // otherwise the event cannot be written
		n.events.Stopped()
	}
	n.balancer.Leave()
	stopWork()
	n.tasks.Wait()
	stopServing()
	serving.Wait()
	return errors.Join(err, n.close())
}

func report(failed chan<- error, err error) {
	if err != nil {
		failed <- err
	}
}

// signalReady closes n.ready once the node's own logs are open.
func (n *Node) signalReady(ctx context.Context) {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for {
		if n.role.Settled() && n.status.Open() {
			close(n.ready)
			return
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}
