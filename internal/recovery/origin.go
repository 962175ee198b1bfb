package recovery

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/internal/checkpoint"
	"geomq/internal/logs"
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

	Tail          checkpoint.Tail // cached extent
	Late          atomic.Bool     // the queue was added while the node was running and is not open yet
	needsRecovery atomic.Bool     // the open log must be recovered again
	shared        atomic.Uint64   // the checkpoint ceiling that was last shared with the cluster
	deleting      sync.Mutex      // held during a delete operation
	// seenClosed indicates that the log was seen closed since the start. Only Open uses it.
	seenClosed bool

	mu     sync.Mutex     // guards sealer
	sealer *mirror.Sealer // of an open log
}

// Close resets the log to its state before recovery. Callers that just saw it open continue to use the stream.
func (l *Origin) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sealer = nil
	l.Tail.Reset()
	l.queue.Close()
	l.shared.Store(0)
	l.Update(func(s *logs.State) {
		began := time.Now()
		*s = logs.State{Err: s.Err, Home: s.Home, Away: s.Away, Began: began, Opening: &admin.Opening{State: "asking", Since: began}}
	})
}

// Open recovers the log. In a cluster only the stream's leader does; the other nodes admit their clients once the log
// accepts writes. A log is recovered again after each restart of its broker. Open returns false if ctx is cancelled
// first.
func (l *Origin) Open(ctx context.Context) bool {
	l.Close()
	if !l.awaitLoadable(ctx) {
		return false
	}
	fresh, ok := l.missing(ctx)
	home := ""
	if ok && fresh {
		home = l.Store.Placement.BrokerFor(ctx, l.ID)
	}
	return ok && l.create(ctx, home) && l.awaitOpen(ctx, fresh)
}

// Reopens reports, once, whether the open log must be recovered again.
func (l *Origin) Reopens() bool { return l.needsRecovery.Swap(false) }

// Seal seals the open log until ctx is cancelled.
func (l *Origin) Seal(ctx context.Context) {
	l.mu.Lock()
	sealer := l.sealer
	l.mu.Unlock()
	if sealer == nil { // compacted logs have no seals
		<-ctx.Done()
		return
	}
	sealer.Run(ctx)
}

// Problem returns the reason why the log is not being sealed, or "".
func (l *Origin) Problem() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.sealer != nil:
		return l.sealer.Problem()
	case l.IsOrigin() && l.Stored().CommitLog == nil:
		return "its broker has not answered yet"
	}
	return ""
}

// openWait returns how long an unclean log waits for regions that may have more of it.
func (l *Origin) openWait() time.Duration {
	return max(l.manager.Settings.Current().Broker.OpenWait, logs.StartupWait)
}

// awaitOpen recovers the log if this node leads its stream, and returns when it is open here or at another broker.
func (l *Origin) awaitOpen(ctx context.Context, fresh bool) bool {
	for ctx.Err() == nil {
		if l.manager.Lead.Writes(ctx, l.Log) {
			if l.openLeading(ctx, fresh) == nil {
				return true
			}
			continue
		}
		if l.follow(ctx) {
			return true
		}
		if !sys.Sleep(ctx, handoverDelay/5) {
			return false
		}
	}
	return false
}

// openLeading recovers the log. In a cluster it continues only while this node leads the stream, and first gives the
// previous leader time to notice and stop, because two concurrent recoveries would start two epochs.
func (l *Origin) openLeading(ctx context.Context, fresh bool) error {
	if !l.manager.Config.Broker.Clustered() {
		return l.openLog(ctx, fresh)
	}
	if _, err := l.checkClusterUnclean(ctx); err != nil {
		l.fail(err)
		return err
	}
	if !l.DataDir.SharedSafe(l.ID) {
		if err := l.markClosed(ctx); err != nil { // immediately: other nodes assume that an unfenced log may be served
			l.fail(err)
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
		for l.manager.Lead.Writes(leading, l.Log) && sys.Sleep(leading, handoverDelay/5) {
		}
	})
	return l.openLog(leading, fresh)
}

// follow admits this node's clients if the log's leader has admitted its own.
func (l *Origin) follow(ctx context.Context) bool {
	held := l.Stored()
	if l.Pinned { // the broker that stores the queue recovers it
		l.fail(l.queue.Admit())
		l.settled(held, "")
		return true
	} else if !l.ID.Control() && l.queue.Former() { // it stays fenced, so its recovery is not observable
		l.settled(held, "")
		return true
	} else if !l.openedElsewhere(ctx, held) {
		if l.seenClosed && l.queue.Spread().Several() {
			l.fail(l.queue.Admit()) // the fence still blocks producers
		}
		return false
	}
	if err := l.DataDir.Followed(l.ID); err != nil {
		l.fail(err)
		return false
	}
	if !l.ID.Control() {
		err := held.RecallIDs(ctx) // this broker may be the next leader
		if err == nil {
			err = l.queue.Admit()
		}
		if err != nil {
			l.fail(err)
			return false
		}
	}
	l.settled(held, "")
	return true
}

// openedElsewhere reports whether the log's leader has recovered it. If this node lost power, the others may have too,
// so an unfenced log proves nothing: the leader may be about to fence it. It is sufficient if the log was seen closed
// before, or if the leader had a majority without this node. If neither is observed within leaderFenceTimeout, the
// leader is assumed to be clean.
func (l *Origin) openedElsewhere(ctx context.Context, held logs.Stored) bool {
	closed, err := l.isClosed(ctx, held)
	if err != nil || closed {
		l.seenClosed = l.seenClosed || closed
		return false
	}
	if l.seenClosed || l.DataDir.SharedSafe(l.ID) || time.Since(l.State().Began) > leaderFenceTimeout {
		return true
	}
	led, err := held.LedFor(ctx)
	return err == nil && led > time.Since(l.manager.Started)
}

// markClosed signals to the region's other nodes that the log has not been recovered yet. A control log is always
// fenced, so its writers' allowance is revoked instead.
func (l *Origin) markClosed(ctx context.Context) error {
	_, err := l.Stored().Fence(ctx)
	if err == nil && l.ID.Control() {
		err = l.Stored().EndRestore(ctx)
	}
	return err
}

// isClosed reports whether the stream shows that the log has not been recovered yet.
func (l *Origin) isClosed(ctx context.Context, held logs.Stored) (bool, error) {
	if !l.ID.Control() {
		return held.Fenced(ctx)
	}
	// A write before it is open would occupy offsets that recovery must restore from other regions.
	announced, err := held.Announced(ctx)
	if err != nil || announced < maxControlOffset {
		return err == nil, err
	}
	have, err := held.Extent(ctx)
	return err == nil && have.Epochs.Latest().First > have.Last+1, err // the new epoch is incomplete
}

// create retries until the stream exists, creating it on broker home if necessary. A conflict is retried too, since an
// operator may fix it.
func (l *Origin) create(ctx context.Context, home string) bool {
	for pause := 200 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		cfg := l.manager.Workers.OriginConfig(l.Log) // each time, since the configuration may change
		cfg.Home = home
		held, err := l.manager.Broker.OpenOrigin(ctx, cfg)
		if ctx.Err() != nil {
			return false
		}
		l.fail(err)
		if err == nil {
			l.SetStream(held)
			return true
		}
		if l.queue.BrokerAway() {
			l.fail(l.queue.Admit())
		}
		if !sys.Sleep(ctx, pause) {
			return false
		}
	}
}

// openLog returns when the log is open, or with the error of ctx. fresh indicates that its stream did not exist before.
func (l *Origin) openLog(ctx context.Context, fresh bool) error {
	for {
		err := l.queue.Guard(ctx)
		var o *recovery
		if err == nil {
			o, err = newRecovery(ctx, l, fresh)
		}
		if err == nil {
			err = o.run(ctx)
			fresh = fresh && !o.settled
		}
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		l.fail(err)
		if !sys.Sleep(ctx, retryDelay) {
			return ctx.Err()
		}
	}
}

// missing reports whether the stream does not exist. ok is false if ctx was cancelled before the broker answered.
func (l *Origin) missing(ctx context.Context) (missing, ok bool) {
	for {
		_, err := l.manager.Broker.Lookup(ctx, l.ID)
		if err == nil || errors.Is(err, broker.ErrNoLog) || logs.IsConflict(err) {
			return errors.Is(err, broker.ErrNoLog), true
		}
		if l.queue.BrokerAway() {
			err = errors.Join(err, l.queue.Admit())
		}
		l.fail(err)
		if !sys.Sleep(ctx, retryDelay) {
			return false, false
		}
	}
}

// fail records why the log could not be recovered, and logs the error if it is new. nil clears it.
func (l *Origin) fail(err error) {
	l.Update(func(s *logs.State) {
		if err != nil && (s.Err == nil || s.Err.Error() != err.Error()) {
			l.Logger.Error("could not recover the log, retrying", "error", err)
		}
		s.Err = err
	})
}

// settled records that the log is open. fenced is the reason why it accepts no writes, if any.
func (l *Origin) settled(held logs.Stored, fenced string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Update(func(s *logs.State) { s.Open, s.Opening, s.Err, s.Fenced = true, nil, nil, fenced })
	l.Late.Store(false)
	if !l.ID.Control() {
		l.Gate.Notify() // it may have changed since it was consulted
	}
	if !l.ID.Compacted() {
		l.sealer = &mirror.Sealer{ID: l.ID, Log: logs.CacheWhileIdle(held, &l.Tail), Logger: l.Logger}
	}
}
