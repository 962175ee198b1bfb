package node

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/internal/controllog"
	"geomq/internal/groups/deadletters"
	"geomq/internal/logs"
	"geomq/internal/queues"
	"geomq/internal/recovery"
	"geomq/internal/replication"
	"geomq/internal/status"
	"geomq/internal/sys"
)

// worker handles one CommitLog. At the origin it recovers and seals the log, and elsewhere it replicates it. In a
// cluster, it is active only on the leader of the log's stream.
type worker struct {
	*logs.Log
	node   *Node
	queue  *queues.Queue
	copy   *replication.Copy
	origin *recovery.Origin

	unreplicated *replication.LagLimiter
	statusLog    *status.Log

	lifetime context.Context // cancelled when the worker is dropped
	end      func()
	running  sync.WaitGroup
}

// Problem returns why the log is not open or is stalled, or "".
func (d *worker) Problem() string {
	if why := d.node.gate.For(logs.GateDuplicate); why != "" && d.IsOwn() {
		return why
	}
	now := d.State()
	switch {
	case now.Away != "":
		return fmt.Sprintf("its only copy is on broker %s, which is down: restart that broker", now.Away)
	case now.Err != nil:
		return now.Err.Error()
	case d.copy.RepairStatus() != "":
		return d.copy.RepairStatus()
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

func (d *worker) StuckWork() string {
	return cmp.Or(d.node.groups.RefusedDeadLetters(d.Log), d.node.later.Problem(d.Log))
}

func (d *worker) Advice() string          { return d.node.queues.Outdated(d.Config) }
func (d *worker) Delayed() *admin.Waiting { return d.node.later.Show(d.Log) }
func (d *worker) AddedAtRuntime() bool    { return d.origin.Late.Load() }

// run runs the worker until ctx is cancelled or the worker is dropped.
func (d *worker) run(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(d.lifetime, cancel)()
	if d.node.cfg.Broker.Elects() && d.IsOwn() {
		d.node.master.Work(ctx, d.Log)
		return
	}
	d.serve(ctx)
}

// serve runs the log as an origin or a replica. It reopens the log after a broker restart.
func (d *worker) serve(ctx context.Context) {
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

// originConfig returns the desired configuration of the log's stream.
func (d *worker) originConfig() broker.LogConfig {
	// Other brokers assume that an unfenced log has been recovered.
	guarded := d.queue.Generation() > 0 || d.node.cfg.Broker.Clustered() && !d.ID.Control()
	limits := d.Config
	if now, named := d.node.logs.Named(d.ID.Log); named { // a reload may have changed the limits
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

// whileLeading waits until this node leads the log, and then works until it loses leadership or ctx is cancelled.
func (d *worker) whileLeading(ctx context.Context) {
	for !d.writes(ctx) {
		if !sys.Sleep(ctx, time.Second) {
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
	for d.node.cfg.Broker.Clustered() && d.writes(ctx) && !d.origin.MustReopen(ctx) && sys.Sleep(ctx, time.Second) {
	}
	if d.node.cfg.Broker.Clustered() {
		stop()
	}
	<-done
}

// work runs the tasks of the log's leader until ctx is cancelled.
func (d *worker) work(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { d.copy.Scrub(ctx) })
	wg.Go(func() { d.node.lead.While(ctx, func(ctx context.Context) { d.node.groups.Work(ctx, d.Log) }) })
	wg.Go(func() { d.node.lead.While(ctx, func(ctx context.Context) { d.node.broadcast.Work(ctx, d.Log) }) })
	if !d.IsOrigin() {
		if d.IsOwn() {
			wg.Go(func() { d.node.master.Settle(ctx, d.Log) })
		}
		d.copy.Follow(ctx)
		return
	}
	if d.Config.MaxUnreplicated.Entries > 0 {
		wg.Go(func() { d.unreplicated.Watch(ctx) })
	}
	wg.Go(func() { d.node.migration.Work(ctx, d.Log) })
	wg.Go(func() { d.node.later.Work(ctx, d.Log) })
	if err := d.queue.TakeOver(ctx); err != nil {
		d.Logger.Error("could not take over a queue that was moved here", "error", err)
	}
	if d.node.cfg.Broker.Clustered() { // another broker may have restored entries since this one started
		if err := d.Stored().RecallIDs(ctx); err != nil && ctx.Err() == nil {
			d.Logger.Warn("could not load the IDs of restored messages; producer retries may create duplicates", "err", err)
		}
	}
	d.origin.Seal(ctx)
}

// writes reports whether this node may write the log now.
func (d *worker) writes(ctx context.Context) bool { return d.node.lead.Writes(ctx, d.Log) }

// interrupt marks the log as closed while its broker restarts.
func (d *worker) interrupt(why error) {
	if d.IsOrigin() {
		d.origin.Close()
		d.Update(func(s *logs.State) { s.Err = why })
	}
}
