package recovery

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// handoverDelay is how long the new leader of an unclean log waits for the previous leader, which checks its
	// leadership five times in that period.
	handoverDelay = 2 * time.Second
	// leaderFenceTimeout is how long a node that lost power waits for a leader that also lost power to fence the log.
	leaderFenceTimeout = 15 * time.Second
)

// Origin is a log of this region. Open recovers it, SyncFence blocks and admits producers, and Seal seals it. It does
// nothing for a log that a link replicates.
type Origin struct {
	*logs.Log
	manager *Manager
	queue   Queue

	Tail           checkpoint.Tail // cached extent
	AddedAtRuntime atomic.Bool     // the queue was added while the node was running and is not open yet
	needsRecovery  atomic.Bool     // the open log must be recovered again
	needsOperator  atomic.Bool     // recovery waits because nothing says where the log ended
	overridden     atomic.Bool     // an operator has ended that wait
	reopen         sys.Signal      // signals that Reopen has set needsRecovery
	shared         atomic.Uint64   // the checkpoint ceiling that was last shared with the cluster
	deleting       sync.Mutex      // held during a delete operation
	// seenClosed indicates that the log was seen closed since the start. Only Open uses it.
	seenClosed bool
	// progress measures the current pull. Only Open uses it.
	progress pullProgress

	mu     sync.Mutex     // guards sealer
	sealer *mirror.Sealer // set while the log is open
}

// Close resets the log to its state before recovery. Callers that just saw it open continue to use its stored copy.
func (origin *Origin) Close() {
	origin.mu.Lock()
	defer origin.mu.Unlock()
	origin.sealer = nil
	origin.Tail.Reset()
	origin.queue.Close()
	origin.shared.Store(0)
	origin.Update(func(s *logs.State) {
		began := time.Now()
		*s = logs.State{Err: s.Err, Home: s.Home, DownBroker: s.DownBroker, Began: began, Recovery: &api.Opening{State: "asking", Since: began}}
	})
}

// Open recovers the log. In a cluster only the log's leader does; the other nodes admit their clients once it has
// finished. A log is recovered again after each restart of its broker. Open returns false if ctx is cancelled
// first.
func (origin *Origin) Open(ctx context.Context) bool {
	origin.Close()
	if origin.DataDir.MayBeOutdated(origin.ID.Stream()) {
		// The log may have messages that were deleted since. Recovery fetches those deletions.
		origin.fail(origin.manager.Broker.Gate().HoldReads(origin.ID.Stream()))
	}
	defer origin.releaseReads()
	fresh, ok := origin.missing(ctx)
	home := ""
	if ok && fresh {
		home = origin.Store.Placement.BrokerFor(ctx, origin.ID)
	}
	return ok && origin.create(ctx, home) && origin.awaitOpen(ctx, fresh)
}

func (origin *Origin) releaseReads() {
	if err := origin.manager.Broker.Gate().ReleaseReads(origin.ID.Stream()); err != nil {
		origin.Logger.Error("clients cannot read the log; restart the node", "error", err)
	}
}

// Reopens reports, once, whether the open log must be recovered again.
func (origin *Origin) Reopens() bool { return origin.needsRecovery.Swap(false) }

// Reopen marks the open log as unclean, and requests that it is recovered again.
func (origin *Origin) Reopen(reason string) error {
	if err := origin.DataDir.Marker.MarkUnclean(origin.ID.Stream(), reason); err != nil {
		return err
	}
	origin.needsRecovery.Store(true)
	origin.reopen.Notify()
	return nil
}

// ReopenRequested returns a channel that receives a value after Reopen.
func (origin *Origin) ReopenRequested() <-chan struct{} { return origin.reopen }

// Seal seals the open log until ctx is cancelled.
func (origin *Origin) Seal(ctx context.Context) {
	origin.mu.Lock()
	sealer := origin.sealer
	origin.mu.Unlock()
	if sealer == nil { // compacted logs have no seals
		<-ctx.Done()
		return
	}
	sealer.Run(ctx)
}

// Problem returns the reason why the log is not being sealed, or "".
func (origin *Origin) Problem() string {
	origin.mu.Lock()
	defer origin.mu.Unlock()
	switch {
	case origin.sealer != nil:
		return origin.sealer.Problem()
	case origin.IsOrigin() && origin.Stored().CommitLog == nil:
		return "its broker has not answered yet"
	}
	return ""
}

// openWait returns how long an unclean log waits for regions that may have more of it.
func (origin *Origin) openWait() time.Duration {
	return max(origin.manager.Settings.Current().Broker.OpenWait, logs.StartupWait)
}

// awaitOpen recovers the log if this node leads it, and returns when it is open here or at another broker.
func (origin *Origin) awaitOpen(ctx context.Context, fresh bool) bool {
	for ctx.Err() == nil {
		if origin.manager.Role.Writes(ctx, origin.Log) {
			err := origin.openLeading(ctx, fresh)
			if err == nil {
				return true
			}
			if errors.Is(err, broker.ErrNoLog) { // a rebuild has removed the log, which has ended its leader's recovery
				fresh = true
				if !origin.create(ctx, origin.Store.Placement.BrokerFor(ctx, origin.ID)) {
					return false
				}
			}
			continue
		}
		if origin.follow(ctx) {
			return true
		}
		if !sys.Sleep(ctx, min(origin.Store.Stretched(handoverDelay/5), handoverDelay)) {
			return false
		}
	}
	return false
}

// openLeading recovers the log. In a cluster it continues only while this node leads the log, and first gives the
// previous leader time to notice and stop, because two concurrent recoveries would start two epochs.
func (origin *Origin) openLeading(ctx context.Context, fresh bool) error {
	if !origin.manager.Role.SharesStreams() {
		return origin.openLog(ctx, fresh)
	}
	if _, err := origin.checkClusterUnclean(ctx); err != nil {
		origin.fail(err)
		return err
	}
	if !origin.DataDir.SharedVerified(origin.ID) {
		if err := origin.markClosed(ctx); err != nil { // immediately: other nodes assume that an unfenced log may be served
			origin.fail(err)
			return err
		}
		if !sys.Sleep(ctx, handoverDelay) {
			return ctx.Err()
		}
	}
	leading, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	watching.Go(func() {
		defer stop()
		sys.Poll(leading, handoverDelay/5, func() bool { return !origin.manager.Role.Writes(leading, origin.Log) })
	})
	return origin.openLog(leading, fresh)
}

// follow admits this node's clients if the log's leader has recovered it. A fence still blocks producers.
func (origin *Origin) follow(ctx context.Context) bool {
	held := origin.Stored()
	if origin.Pinned { // the broker that stores the queue recovers it
		origin.fail(origin.queue.Admit())
		origin.settled(held, "")
		return true
	} else if !origin.ID.Control() && origin.queue.Former() { // it stays fenced, so its recovery is not observable
		origin.settled(held, "")
		return true
	} else if !origin.openedElsewhere(ctx, held) {
		if origin.seenClosed && origin.queue.Spread().Several() {
			origin.fail(origin.queue.Admit()) // the fence still blocks producers
		}
		return false
	}
	if err := origin.DataDir.Followed(origin.ID); err != nil {
		origin.fail(err)
		return false
	}
	if !origin.ID.Control() {
		if err := origin.queue.Admit(); err != nil {
			origin.fail(err)
			return false
		}
	}
	origin.settled(held, "")
	return true
}

// openedElsewhere reports whether the log's leader has recovered it. If this node lost power, the others may have too,
// so an unfenced log proves nothing: the leader may be about to fence it. It is sufficient if the log was seen closed
// before, or if the leader had a majority without this node. If neither is observed within leaderFenceTimeout, the
// leader is assumed to be clean.
func (origin *Origin) openedElsewhere(ctx context.Context, held logs.Stored) bool {
	closed, err := origin.isClosed(ctx, held)
	if err != nil {
		return false
	}
	if closed {
		origin.seenClosed = true
		if !origin.leaderHasRecovered(ctx) {
			return false
		}
		origin.manager.Regions.AwaitAnswer(ctx) // if this node becomes the leader, it must know of a drain
		return true
	}
	if origin.seenClosed || origin.DataDir.SharedVerified(origin.ID) || time.Since(origin.State().Began) > leaderFenceTimeout {
		return true
	}
	led, err := held.LedFor(ctx)
	return err == nil && led > time.Since(origin.manager.Started)
}

// markClosed signals to the region's other nodes that the log has not been recovered yet. A control log is always
// fenced, so its writers' allowance is revoked instead.
func (origin *Origin) markClosed(ctx context.Context) error {
	_, err := origin.Stored().Fence(ctx)
	if err == nil && origin.ID.Control() {
		err = origin.Stored().EndRestore(ctx)
	}
	return err
}

// isClosed reports whether the log's definition shows that it has not been recovered yet.
func (origin *Origin) isClosed(ctx context.Context, held logs.Stored) (bool, error) {
	if unclean, err := held.Doubt(ctx); err != nil || unclean != "" { // its leader is about to fence it
		return err == nil, err
	}
	if !origin.ID.Control() {
		return held.Fenced(ctx)
	}
	// A write before it is open would occupy offsets that recovery must restore from other regions.
	announced, err := held.Announced(ctx)
	if err != nil || announced < maxControlOffset {
		return err == nil, err
	}
	have, err := held.Extent(ctx)
	return err == nil && hasIncompleteEpoch(have), err
}

// hasIncompleteEpoch reports whether the holes before the latest epoch have yet to be written.
func hasIncompleteEpoch(extent geo.Extent) bool { return extent.Epochs.Latest().First > extent.Last+1 }

// create retries until the log exists, creating it on broker home if necessary. A conflict is retried too, since an
// operator may fix it.
func (origin *Origin) create(ctx context.Context, home string) bool {
	backoff := sys.Backoff{Min: 200 * time.Millisecond, Max: 5 * time.Second}
	for {
		cfg, err := origin.manager.Workers.OriginConfig(origin.Log) // each time, since the configuration may change
		if err != nil {
			return false // the worker is stopping
		}
		cfg.Home = home
		held, err := origin.manager.Broker.OpenOrigin(ctx, cfg)
		if ctx.Err() != nil {
			return false
		}
		origin.fail(err)
		if err == nil {
			origin.SetStream(held)
			return true
		}
		if origin.queue.BrokerDown() {
			origin.fail(origin.queue.Admit())
		}
		if !sys.Sleep(ctx, backoff.Next()) {
			return false
		}
	}
}

// openLog returns when the log is open, with the error of ctx, or with broker.ErrNoLog. fresh indicates that it did not
// exist before.
func (origin *Origin) openLog(ctx context.Context, fresh bool) error {
	for {
		err := origin.queue.Guard(ctx)
		var o *recovery
		if err == nil {
			o, err = newRecovery(ctx, origin, fresh)
		}
		if err == nil {
			err = o.run(ctx)
			fresh = fresh && !o.settled
		}
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		if errors.Is(err, errOutdated) {
			continue
		}
		origin.fail(err)
		if !sys.Sleep(ctx, retryDelay) {
			return ctx.Err()
		}
		if errors.Is(err, broker.ErrNoLog) {
			return err
		}
	}
}

// missing reports whether the log does not exist. ok is false if ctx was cancelled before the broker answered.
func (origin *Origin) missing(ctx context.Context) (missing, ok bool) {
	for {
		_, err := origin.manager.Broker.Lookup(ctx, origin.ID)
		if err == nil || errors.Is(err, broker.ErrNoLog) || logs.IsConflict(err) {
			return errors.Is(err, broker.ErrNoLog), true
		}
		if origin.queue.BrokerDown() {
			err = errors.Join(err, origin.queue.Admit())
		}
		origin.fail(err)
		if !sys.Sleep(ctx, retryDelay) {
			return false, false
		}
	}
}

// fail records why the log could not be recovered, and logs the error if it is new. nil clears it.
func (origin *Origin) fail(err error) {
	origin.Update(func(s *logs.State) {
		if err != nil && (s.Err == nil || s.Err.Error() != err.Error()) {
			origin.Logger.Error("could not recover the log, retrying", "error", err)
		}
		s.Err = err
	})
}

// settled records that the log is open. fenced is the reason why it accepts no writes, if any.
func (origin *Origin) settled(held logs.Stored, fenced string) {
	origin.releaseReads()
	origin.mu.Lock()
	defer origin.mu.Unlock()
	origin.Update(func(s *logs.State) {
		s.Open = true
		s.Recovery = nil
		s.Err = nil
		s.Fenced = fenced
	})
	origin.AddedAtRuntime.Store(false)
	if !origin.ID.Control() {
		origin.Gate.Notify() // it may have changed since it was consulted
	}
	if !origin.ID.Compacted() {
		origin.sealer = &mirror.Sealer{ID: origin.ID, Log: logs.CacheWhileIdle(held, &origin.Tail), Logger: origin.Logger, Stretch: origin.Store.IdleStretch}
	}
}
