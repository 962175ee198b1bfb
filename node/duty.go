package node

import (
	"context"
	"fmt"
	"sync"
	"time"

	"geomq/broker"
	"geomq/geo/sleep"
	"geomq/node/controllog"
	"geomq/node/gate"
	"geomq/node/groups/deadletters"
	"geomq/node/logs"
	"geomq/node/opening"
	"geomq/node/queues"
	"geomq/node/replicas"
	"geomq/node/status"
	"geomq/node/unreplicated"
)

// duty is what a node does for one CommitLog: at its origin it opens the log and
// seals it, elsewhere it pulls it. In a cluster only the node that leads the
// log's stream does so.
type duty struct {
	*logs.Log
	node   *Node
	queue  *queues.Queue
	copy   *replicas.Copy
	origin *opening.Origin

	unreplicated *unreplicated.Log
	shown        *status.Log

	over    context.Context // ends when the node is to work on the log no more
	end     func()
	running sync.WaitGroup
}

// problem says why the log could not be opened or does not go on, or nothing.
func (d *duty) problem() string {
	if why := d.node.gate.For(gate.Rival); why != "" && d.IsOwn() {
		return why
	}
	now := d.Now()
	switch {
	case now.Away != "":
		return fmt.Sprintf("broker %s, which alone keeps it, is away: start it again", now.Away)
	case now.Err != nil:
		return now.Err.Error()
	case d.copy.Mending() != "":
		return d.copy.Mending()
	case now.Opening != nil && now.Opening.Text != "":
		return now.Opening.Text
	case now.Fenced != "":
		return now.Fenced
	case d.unreplicated.Problem() != "":
		return d.unreplicated.Problem()
	}
	if why := d.node.views.Problem(d.Log); why != "" {
		return why
	}
	return d.origin.Problem()
}

// run does what there is to do for the log until ctx ends.
func (d *duty) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(d.over, cancel)()
	if d.node.cfg.Broker.Elects() && d.IsOwn() {
		d.node.master.Work(ctx, d.Log)
		return
	}
	d.fulfil(ctx)
}

// fulfil does the duty as an origin's or a replica's. A log that was open before, under a
// broker that has been started again since, is opened again.
func (d *duty) fulfil(ctx context.Context) {
	if d.IsOrigin() && !d.origin.Open(ctx) {
		return
	}
	if d.IsOrigin() && d.ID.Control() {
		var watching sync.WaitGroup
		if d.node.cfg.Broker.Clustered() {
			watching.Go(func() { d.origin.WatchFence(ctx) })
		}
		d.node.control.Run(ctx, controllog.Stored{Stored: d.Stored()}, d.writes)
		watching.Wait()
		return
	}
	for ctx.Err() == nil {
		if d.whileLeading(ctx); d.origin.Reopens() && !d.origin.Open(ctx) {
			return
		}
	}
}

// originConfig is what the log's stream is to be.
func (d *duty) originConfig() broker.LogConfig {
	// Other brokers take a log without a fence for one that has been opened.
	guarded := d.queue.Generation() > 0 || d.node.cfg.Broker.Clustered() && !d.ID.Control()
	limits := d.Config
	if now, named := d.node.logs.Named(d.ID.Log); named { // which may have changed
		limits = now
	}
	if _, delays := d.Config.Awaited(); delays {
		limits.Retention.MaxAge = 0 // package later applies it, except to pending messages
	}
	largest := int32(0)
	if deadletters.IsLog(&d.Config) {
		largest = int32(min(deadletters.Largest(d.node.cfg), 1<<30))
	}
	return broker.LogConfig{
		ID: d.ID, MaxMsgSize: largest, Topics: d.Config.Topics, Spread: d.queue.Spread(), Guarded: guarded, Replicas: d.node.logs.CopiesOf(d.Config),
		MaxAge: limits.Retention.MaxAge, MaxBytes: int64(limits.Retention.MaxBytes), MaxEntries: limits.Retention.MaxEntries,
		DedupeWindow: limits.DedupeWindow, History: d.Config.History, Fenced: d.node.cfg.Broker.Elects(),
	}
}

// whileLeading waits until this node leads the log, works until it doesn't any
// more or ctx ends, and returns.
func (d *duty) whileLeading(ctx context.Context) {
	for !d.writes(ctx) {
		if !sleep.For(ctx, time.Second) {
			return
		}
	}
	working, stop := context.WithCancel(ctx)
	defer stop()
	if d.node.cfg.Broker.Clustered() {
		d.Leads.Store(true)
		defer d.Leads.Store(false)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		d.work(working)
	}()
	for d.node.cfg.Broker.Clustered() && d.writes(ctx) && !d.origin.MustReopen(ctx) && sleep.For(ctx, time.Second) {
	}
	if d.node.cfg.Broker.Clustered() {
		stop()
	}
	<-done
}

// work is what the node that leads the log does until ctx ends.
func (d *duty) work(ctx context.Context) {
	var beside sync.WaitGroup
	defer beside.Wait()
	beside.Go(func() { d.copy.Scrub(ctx) })
	beside.Go(func() { d.node.lead.While(ctx, func(ctx context.Context) { d.node.groups.Work(ctx, d.Log) }) })
	beside.Go(func() { d.node.lead.While(ctx, func(ctx context.Context) { d.node.broadcast.Work(ctx, d.Log) }) })
	if !d.IsOrigin() {
		if d.IsOwn() {
			beside.Go(func() { d.node.master.Settle(ctx, d.Log) })
		}
		d.copy.Follow(ctx)
		return
	}
	if d.Config.MaxUnreplicated.Entries > 0 {
		beside.Go(func() { d.unreplicated.Watch(ctx) })
	}
	beside.Go(func() { d.node.taking.Work(ctx, d.Log) })
	beside.Go(func() { d.node.later.Work(ctx, d.Log) })
	if err := d.queue.TakeOver(ctx); err != nil {
		d.Logger.Error("could not take over a queue that was moved here", "error", err)
	}
	if d.node.cfg.Broker.Clustered() { // another broker may have written entries back since this one started
		if err := d.Stored().RecallIDs(ctx); err != nil && ctx.Err() == nil {
			d.Logger.Warn("producers' retries of what was written back into the log may be stored twice", "err", err)
		}
	}
	d.origin.Seal(ctx)
}

// writes tells whether this node may do the log's work now.
func (d *duty) writes(ctx context.Context) bool { return d.node.lead.Writes(ctx, d.Log) }

// interrupt takes note that the log's broker is being started again.
func (d *duty) interrupt(why error) {
	if d.IsOrigin() {
		d.origin.Close()
		d.Change(func(s *logs.State) { s.Err = why })
	}
}
