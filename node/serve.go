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
	n.records.Added = n.events.Kept
	n.events.Started(n.opts.Version, n.dataDir.Mark.Previous())
	n.queues.AnnounceAll()
	links, stopLinks := context.WithCancel(context.WithoutCancel(ctx))
	answers, stopAnswers := context.WithCancel(context.WithoutCancel(ctx))
	defer stopAnswers()
	defer stopLinks()
	failed := make(chan error, 8) // one slot for each caller of report
	var serving sync.WaitGroup
	if n.master == nil {
		serving.Go(func() { report(failed, n.listener().Run(answers)) })
	} else {
		serving.Go(func() { n.master.Elect(answers) })
	}
	serving.Go(func() { report(failed, n.ownListener().Run(answers)) })
	serving.Go(func() { report(failed, n.admin.Run(answers)) })
	if n.monitor != nil {
		serving.Go(func() { report(failed, n.monitor.Run(answers)) })
	}
	if n.gateway != nil {
		n.group.Go(func() { report(failed, n.gateway.Run(links)) })
	}
	n.group.Go(func() { report(failed, n.confirm(links)) })
	n.group.Go(func() { report(failed, n.fetch(links)) })
	n.group.Go(func() { report(failed, n.serveFailbackChecks(links)) })
	n.group.Go(func() { n.runWorkers(links) })
	n.group.Go(func() { n.regions.Run(links) })
	n.group.Go(func() { n.announce(links) })
	n.group.Go(func() { n.ledger.RunRetention(links) })
	n.group.Go(func() { n.replicas.WatchLag(links) })
	n.group.Go(func() { n.duplicates.Watch(links) })
	n.group.Go(func() { n.identity.Watch(links, n.members.Members, n.events) })
	n.group.Go(func() { n.alerts.Run(links) })
	n.group.Go(func() { n.definitions.Run(links) })
	n.group.Go(func() { n.own.Run(links) })
	n.group.Go(func() { n.users.Watch(links, reloader{n}.setUsers) })
	n.group.Go(func() { n.broadcast.Run(links) })
	n.group.Go(func() { n.leafs.Run(links) })
	n.group.Go(func() { reloader{n}.follow(links) })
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
	n.handover.Leave()
	stopLinks()
	n.group.Wait()
	stopAnswers()
	serving.Wait()
	return errors.Join(err, n.close())
}

func report(failed chan<- error, err error) {
	if err != nil {
		failed <- err
	}
}

// announce closes n.ready once the node's own logs are open.
func (n *Node) announce(ctx context.Context) {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	for {
		if n.lead.Settled() && n.status.Open() {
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
