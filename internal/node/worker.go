package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/broker/log/logdef"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/groups/deadletters"
	"geomq/internal/node/messaging/queues"
	"geomq/internal/node/operations/status"
	"geomq/internal/node/replication"
	"geomq/internal/node/replication/controllog"
	"geomq/internal/node/replication/recovery"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// worker handles one CommitLog. At the origin it recovers and seals the log, and elsewhere it replicates it. In a
// cluster, it is active only on the log's leader.
type worker struct {
	*logs.Log
	shared     *service.Shared
	components *components

	queue  *queues.Queue
	copy   *replication.Copy
	origin *recovery.Origin

	lagLimiter *replication.LagLimiter
	statusLog  *status.Log
	// awaitStart is set before each run.
	awaitStart func(context.Context)
}

// Problem returns why the log is not open or is stalled, or "".
func (w *worker) Problem() string {
	if why := w.shared.Gate.For(logs.GateDuplicate); why != "" && w.IsOwn() {
		return why
	}
	now := w.State()
	switch {
	case now.DownBroker != "":
		return fmt.Sprintf("its only copy is on broker %s, which is down: restart that broker", now.DownBroker)
	case now.Err != nil:
		return now.Err.Error()
	case now.Recovery != nil && now.Recovery.Text != "":
		return now.Recovery.Text
	case now.Fenced != "":
		return now.Fenced
	case w.lagLimiter.Problem() != "":
		return w.lagLimiter.Problem()
	}
	if why := w.components.views.Problem(w.Log); why != "" {
		return why
	}
	return w.origin.Problem()
}

func (w *worker) StuckWork() string {
	return cmp.Or(w.components.groups.RefusedDeadLetters(w.Log), w.components.delayed.Problem(w.Log))
}

func (w *worker) Advice() string        { return w.components.queues.Outdated(w.Config) }
func (w *worker) Delayed() *api.Waiting { return w.components.delayed.Show(w.Log) }
func (w *worker) AddedAtRuntime() bool  { return w.origin.AddedAtRuntime.Load() }

func (w *worker) Confirmation() *api.Confirmation { return w.components.confirmations.Show(w.Log) }

// run runs the worker until ctx is cancelled or the worker is dropped.
func (w *worker) run(ctx context.Context) {
	if w.components.master != nil && w.IsOwn() {
		w.components.master.Work(ctx, w.Log)
		return
	}
	w.serve(ctx)
}

// serve runs the log as an origin or a replica. It reopens the log after a broker restart.
func (w *worker) serve(ctx context.Context) {
	if w.IsOrigin() && !w.origin.Open(ctx) {
		return
	}
	if w.IsOrigin() && w.ID.Control() {
		var watching sync.WaitGroup
		if w.shared.Role.SharesStreams() {
			watching.Go(func() { w.origin.WatchFence(ctx) })
		}
		w.components.control.Run(ctx, controllog.Stored{Stored: w.Stored()}, w.writes)
		watching.Wait()
		return
	}
	for ctx.Err() == nil {
		w.whileLeading(ctx)
		if w.origin.Reopens() && !w.origin.Open(ctx) {
			return
		}
	}
}

// originConfig returns the desired configuration of the log.
func (w *worker) originConfig() logdef.LogConfig {
	// Other brokers assume that an unfenced log has been recovered.
	sharedDataLog := w.shared.Role.SharesStreams() && !w.ID.Control()
	// At the start, the topics of all logs are blocked until their recovery. Those of a log that a reload has added are not.
	isThisLog := func(l configs.Log) bool { return l.Name == w.ID.Log }
	reloaded := w.AddedAtRuntime() && slices.ContainsFunc(w.shared.Configured.Logs(), isThisLog)
	guarded := w.queue.Generation() > 0 || sharedDataLog || reloaded
	limits := w.Config
	if now, named := w.shared.Configured.Named(w.ID.Log); named { // a reload may have changed the limits
		limits = now
	}
	if _, delays := w.Config.Awaited(); delays {
		limits.Retention.MaxAge = 0 // package delayed applies it, except to pending messages
	}
	largest := int32(0)
	if deadletters.IsLog(&w.Config) {
		largest = int32(min(deadletters.Largest(w.shared.Config), 1<<30))
	}
	return logdef.LogConfig{
		ID: w.ID, MaxMsgSize: largest, Topics: limits.Topics, Spread: w.queue.Spread(), Guarded: guarded,
		Replicas: w.shared.Configured.CopiesOf(limits), Keep: w.keep(&limits),
		MaxAge: limits.Retention.MaxAge, MaxBytes: int64(limits.Retention.MaxBytes), MaxEntries: limits.Retention.MaxEntries,
		DedupeWindow: limits.DedupeWindow, History: w.Config.History, Fenced: w.shared.Role.HasStandbys(),
	}
}

// whileLeading waits until this node leads the log, and then works until it loses leadership or ctx is cancelled.
func (w *worker) whileLeading(ctx context.Context) {
	if !w.awaitLeadership(ctx) {
		return
	}
	workCtx, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		select {
		case <-w.origin.ReopenRequested():
			stop()
		case <-workCtx.Done():
		}
	}()
	mustReopen := func() bool { return w.origin.MustReopen(ctx) }
	w.shared.Role.WhileWriter(workCtx, w.Log, mustReopen, w.work)
}

// followerCheckInterval is how often a follower checks the leadership of a log although no broker has reported a change.
const followerCheckInterval = 10 * time.Second

// awaitLeadership blocks until this node leads the log. It returns false if ctx is cancelled first.
func (w *worker) awaitLeadership(ctx context.Context) bool {
	reports := w.shared.Broker.Reports()
	for {
		changed := reports.LeaderChange(w.ID)
		if w.writes(ctx) {
			return true
		}
		interval := w.Store.Stretched(time.Second)
		if reports.Of(w.ID).Recent() {
			interval = followerCheckInterval
		}
		select {
		case <-changed:
		case <-time.After(sys.UntilTick(interval)):
		case <-ctx.Done():
			return false
		}
	}
}

// work runs the tasks of the log's leader until ctx is cancelled.
func (w *worker) work(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { w.copy.Scrub(ctx) })
	wg.Go(func() { w.watchRetention(ctx) })
	if w.IsOwn() {
		wg.Go(func() { w.followLimits(ctx) })
	}
	wg.Go(func() { w.components.logAdmin.ApplyPurges(ctx, w.Log) })
	wg.Go(func() {
		w.shared.Role.WhileLeader(ctx, func(ctx context.Context) { w.components.groups.Work(ctx, w.Log) })
	})
	wg.Go(func() {
		w.shared.Role.WhileLeader(ctx, func(ctx context.Context) { w.components.broadcast.Work(ctx, w.Log) })
	})
	if !w.IsOrigin() {
		if w.IsOwn() {
			wg.Go(func() { w.components.master.Settle(ctx, w.Log) })
		}
		w.copy.Follow(ctx)
		return
	}
	wg.Go(func() { w.lagLimiter.Watch(ctx) })
	wg.Go(func() { w.components.confirmations.Lead(ctx, w.Log) })
	wg.Go(func() { w.components.migration.Work(ctx, w.Log) })
	wg.Go(func() { w.components.delayed.Work(ctx, w.Log) })
	if err := w.queue.TakeOver(); err != nil {
		w.Logger.Error("could not take over a queue that was moved here", "error", err)
	}
	w.origin.Seal(ctx)
}

// writes reports whether this node may write the log now.
func (w *worker) writes(ctx context.Context) bool { return w.shared.Role.Writes(ctx, w.Log) }

// interrupt marks the log as closed while its broker restarts.
func (w *worker) interrupt(why error) {
	if w.IsOrigin() {
		w.origin.Close()
		w.Update(func(s *logs.State) { s.Err = why })
	}
}

// Reopen implements replication.Workers.
func (s *workerSet) Reopen(id geo.CommitLog, reason string) error {
	if w := s.of(id); w != nil {
		return w.origin.Reopen(reason)
	}
	return nil
}
