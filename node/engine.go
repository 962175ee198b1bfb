package node

import (
	"context"
	"sync"
	"time"

	"geomq/geo/control"
	"geomq/geo/sleep"
	"geomq/node/gate"
	"geomq/node/space"
)

const (
	// enginePause is how often the broker's engine is looked at.
	enginePause = time.Second
	// restartPause parts two starts of a broker that does not come up.
	restartPause = 5 * time.Second
	// roomPatience is how long a broker that failed waits for room on its disk.
	roomPatience = time.Minute
)

// fulfil does the node's duties until ctx ends. When the broker's engine fails,
// they end, the broker is started again, and they begin anew.
func (n *Node) fulfil(ctx context.Context) {
	n.disk.Tell(n.gate) // before producers are let in anywhere
	for n.rivals.AwaitAlone(ctx) {
		working, stop := context.WithCancel(ctx)
		var group sync.WaitGroup
		n.duties.start(func(d *duty) {
			d.running.Add(1)
			group.Go(func() {
				defer d.running.Done()
				d.run(working)
			})
		})
		group.Go(func() { n.lead.Run(working) })
		for _, region := range append(n.cfg.Parties(), n.places.Gone()...) { // what those decided still counts
			group.Go(func() { n.newFollower(region).Run(working) })
		}
		group.Go(func() { n.views.Run(working) })
		group.Go(func() { n.retired.Run(working) })
		group.Go(func() { n.opening.Watch(working) })
		group.Go(func() { n.disk.Watch(working, n.gate, n.heirs) })
		group.Go(func() { n.opening.Obey(working) })
		group.Go(func() { n.queues.WatchBrokers(working) })
		group.Go(func() { n.replicas.Tell(working) })
		group.Go(func() { n.groups.Run(working) })
		group.Go(func() { n.handover.Share(working) })
		group.Go(func() { n.copies.Run(working) })
		group.Go(func() { n.buckets.Run(working) })
		failing := n.awaitFailure(ctx)
		n.duties.stop()
		stop()
		group.Wait()
		if failing != nil {
			n.restartBroker(ctx, failing)
		}
	}
}

// awaitFailure returns why the broker's engine refuses writes, or why another process of
// this node is to have the logs; nil when ctx has ended.
func (n *Node) awaitFailure(ctx context.Context) error {
	for {
		if err := n.rivals.AwaitOutdone(ctx, enginePause); err != nil || ctx.Err() != nil {
			return err
		}
		if err := n.broker.Failing(); err != nil {
			return err
		}
		if err := n.copies.TakeDue(); err != nil {
			n.handover.Leave()
			return err
		}
	}
}

// restartBroker starts the broker again until its engine takes writes. Producers
// are kept out until the logs have been opened anew.
func (n *Node) restartBroker(ctx context.Context, why error) {
	n.log.Error("the broker has to be started again", "error", why)
	if n.gate.For(gate.Rival) == "" {
		n.events.Record(control.Record{Kind: control.EngineFailing, Key: string(control.EngineFailing) + "/" + n.cfg.Node, Text: why.Error()})
	}
	for _, d := range n.duties.all() {
		d.interrupt(why)
	}
	for {
		err := n.broker.Shut(n.logs.Topics())
		if err == nil && !n.awaitRoom(ctx) {
			return
		}
		if err == nil {
			err = n.broker.Restart(ctx)
		}
		if err == nil || ctx.Err() != nil {
			return
		}
		n.log.Error("the broker does not start, trying again", "error", err)
		if !sleep.For(ctx, restartPause) {
			return
		}
	}
}

// awaitRoom waits while the disk is full, as a new engine would fail like the old
// one; not for ever, since an engine that has shut itself down can't be read
// either. It is false when ctx has ended.
func (n *Node) awaitRoom(ctx context.Context) bool {
	for began := time.Now(); ; {
		if n.disk.Tell(n.gate); n.disk.Refusal() == "" || time.Since(began) > roomPatience {
			return ctx.Err() == nil
		}
		if !sleep.For(ctx, space.Pause) {
			return false
		}
	}
}
