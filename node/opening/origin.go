package opening

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/geo/sleep"
	"geomq/mirror"
	"geomq/node/ends"
	"geomq/node/logs"
)

const (
	// handover is how long a broker that has begun to lead a log in doubt leaves it
	// to the one before, which looks five times as often.
	handover = 2 * time.Second
	// doubtPatience is how long a node that lost power waits for a leader that did, too, to
	// close the log.
	doubtPatience = 15 * time.Second
)

// Origin is a log of this region: Open opens it, Obey closes it to producers and lets them in
// again, and Seal seals it. Of a log that a link copies nothing is done here.
type Origin struct {
	*logs.Log
	keeper *Keeper
	queue  Queue

	Tail     ends.Tail     // what is known of the log's end
	Late     atomic.Bool   // the log got the queue while the node ran, and it has yet to be opened
	doubted  atomic.Bool   // the open log has to be opened again
	shared   atomic.Uint64 // the ceiling of an open queue's note that the cluster knows
	deleting sync.Mutex    // held while an order deletes entries
	// shutBefore says that the log was seen shut since the start; only Open uses it.
	shutBefore bool

	mu     sync.Mutex     // guards sealer
	sealer *mirror.Sealer // of an open log
}

// Close takes the log for one that has yet to be opened. Who has found it open a
// moment ago goes on with the stream as it is.
func (l *Origin) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sealer = nil
	l.Tail.Forget()
	l.queue.Close()
	l.shared.Store(0)
	l.Change(func(s *logs.State) {
		began := time.Now()
		*s = logs.State{Err: s.Err, Home: s.Home, Away: s.Away, Began: began, Opening: &admin.Opening{State: "asking", Since: began}}
	})
}

// Open opens the log, in a cluster only once this node leads its stream; the others let their
// clients in when the log takes entries. A log that was open before, under a broker that has
// been started again since, is opened again. It is false where ctx has ended before.
func (l *Origin) Open(ctx context.Context) bool {
	l.Close()
	if !l.awaitLoadable(ctx) {
		return false
	}
	fresh, ok := l.missing(ctx)
	home := ""
	if ok && fresh {
		home = l.Store.Home(ctx, l.ID)
	}
	return ok && l.create(ctx, home) && l.awaitOpen(ctx, fresh)
}

// Reopens tells, once, whether the open log has to be opened again.
func (l *Origin) Reopens() bool { return l.doubted.Swap(false) }

// Seal seals the open log until ctx ends.
func (l *Origin) Seal(ctx context.Context) {
	l.mu.Lock()
	sealer := l.sealer
	l.mu.Unlock()
	if sealer == nil { // entries of a bucket's log replace each other
		<-ctx.Done()
		return
	}
	sealer.Run(ctx)
}

// Problem says why the log is not sealed, or nothing.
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

// openWait is how long a log in doubt waits for who may have more of it.
func (l *Origin) openWait() time.Duration {
	return max(l.keeper.Now().Broker.OpenWait, logs.AskWait)
}

// awaitOpen opens the log when this node leads its stream, and returns when it is open, here
// or at another broker.
func (l *Origin) awaitOpen(ctx context.Context, fresh bool) bool {
	for ctx.Err() == nil {
		if l.keeper.Lead.Writes(ctx, l.Log) {
			if l.openLeading(ctx, fresh) == nil {
				return true
			}
			continue
		}
		if l.follow(ctx) {
			return true
		}
		if !sleep.For(ctx, handover/5) {
			return false
		}
	}
	return false
}

// openLeading opens the log. In a cluster it does so only for as long as this node
// leads the stream, and gives whoever led before the time to notice and to leave it:
// two that decided at once would make two epochs.
func (l *Origin) openLeading(ctx context.Context, fresh bool) error {
	if !l.keeper.Config.Broker.Clustered() {
		return l.openLog(ctx, fresh)
	}
	if _, err := l.learnDoubt(ctx); err != nil {
		l.fail(err)
		return err
	}
	if !l.Folder.SharedSafe(l.ID) {
		if err := l.shut(ctx); err != nil { // at once: others take an open log for one that may be served
			l.fail(err)
			return err
		}
		if !sleep.For(ctx, handover) {
			return ctx.Err()
		}
	}
	leading, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	watching.Go(func() {
		defer stop()
		for l.keeper.Lead.Writes(leading, l.Log) && sleep.For(leading, handover/5) {
		}
	})
	return l.openLog(leading, fresh)
}

// follow lets this node's clients in if the node that leads the log has done so.
func (l *Origin) follow(ctx context.Context) bool {
	held := l.Stored()
	if l.Pinned { // whoever keeps the queue opens it
		l.fail(l.queue.Admit())
		l.settled(held, "")
		return true
	} else if !l.ID.Control() && l.queue.Former() { // it stays fenced, so that nobody sees whether it was opened
		l.settled(held, "")
		return true
	} else if !l.openedElsewhere(ctx, held) {
		if l.shutBefore && l.queue.Spread().Several() {
			l.fail(l.queue.Admit()) // the fence keeps producers out
		}
		return false
	}
	if err := l.Folder.Followed(l.ID); err != nil {
		l.fail(err)
		return false
	}
	if !l.ID.Control() {
		err := held.RecallIDs(ctx) // this broker may be the next to lead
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

// openedElsewhere tells whether the node that leads the log has opened it. Where this
// node's machine has lost power, the others' may have as well, and that the log isn't
// shut says nothing yet: the leader may be about to shut it. It says enough
// where it was shut before, or where the leader had a majority without this
// node. If neither shows for doubtPatience, the leader has no doubts.
func (l *Origin) openedElsewhere(ctx context.Context, held logs.Stored) bool {
	shut, err := l.isShut(ctx, held)
	if err != nil || shut {
		l.shutBefore = l.shutBefore || shut
		return false
	}
	if l.shutBefore || l.Folder.SharedSafe(l.ID) || time.Since(l.Now().Began) > doubtPatience {
		return true
	}
	led, err := held.LedFor(ctx)
	return err == nil && led > time.Since(l.keeper.Started)
}

// shut shows the region's other nodes that the log has yet to be opened. A control log is always
// fenced: what its writers may write is taken back.
func (l *Origin) shut(ctx context.Context) error {
	_, err := l.Stored().Fence(ctx)
	if err == nil && l.ID.Control() {
		err = l.Stored().EndRestore(ctx)
	}
	return err
}

// isShut tells whether the log has yet to be opened, as far as it shows.
func (l *Origin) isShut(ctx context.Context, held logs.Stored) (bool, error) {
	if !l.ID.Control() {
		return held.Fenced(ctx)
	}
	// Who writes to it before it is open stands in the way of what other regions bring back.
	announced, err := held.Announced(ctx)
	if err != nil || announced < everything {
		return err == nil, err
	}
	have, err := held.Extent(ctx)
	return err == nil && have.Epochs.Latest().First > have.Last+1, err // the new epoch isn't made yet
}

// create tries until the stream is there, created at home if it wasn't. A
// conflict is tried again, too: a person may have mended it.
func (l *Origin) create(ctx context.Context, home string) bool {
	for pause := 200 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		cfg := l.keeper.Stream(l.Log) // each time, since the configuration may change
		cfg.Home = home
		held, err := l.keeper.Broker.OpenOrigin(ctx, cfg)
		if ctx.Err() != nil {
			return false
		}
		l.fail(err)
		if err == nil {
			l.Use(held)
			return true
		}
		if l.queue.BrokerAway() {
			l.fail(l.queue.Admit())
		}
		if !sleep.For(ctx, pause) {
			return false
		}
	}
}

// openLog returns when the log is open; the error is ctx's. fresh tells that its
// stream was not here before.
func (l *Origin) openLog(ctx context.Context, fresh bool) error {
	for {
		err := l.queue.Guard(ctx)
		var o *opener
		if err == nil {
			o, err = newOpener(ctx, l, fresh)
		}
		if err == nil {
			err = o.run(ctx)
			fresh = fresh && !o.settled
		}
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
		l.fail(err)
		if !sleep.For(ctx, retryPause) {
			return ctx.Err()
		}
	}
}

// missing tells whether the stream has never been here; ok is false where ctx
// ended before the broker could say so.
func (l *Origin) missing(ctx context.Context) (missing, ok bool) {
	for {
		_, err := l.keeper.Broker.Lookup(ctx, l.ID)
		if err == nil || errors.Is(err, broker.ErrNoLog) || logs.IsConflict(err) {
			return errors.Is(err, broker.ErrNoLog), true
		}
		if l.queue.BrokerAway() {
			err = errors.Join(err, l.queue.Admit())
		}
		l.fail(err)
		if !sleep.For(ctx, retryPause) {
			return false, false
		}
	}
}

// fail takes note of why the log could not be opened, and tells news once; nil
// says that what was wrong is over.
func (l *Origin) fail(err error) {
	l.Change(func(s *logs.State) {
		if err != nil && (s.Err == nil || s.Err.Error() != err.Error()) {
			l.Logger.Error("could not open the log, trying again", "error", err)
		}
		s.Err = err
	})
}

// settled takes note that the log is open, though it may take nothing for the
// reason given.
func (l *Origin) settled(held logs.Stored, fenced string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Change(func(s *logs.State) { s.Open, s.Opening, s.Err, s.Fenced = true, nil, nil, fenced })
	l.Late.Store(false)
	if !l.ID.Control() {
		l.Gate.Look() // it may have changed since it was asked
	}
	if !l.ID.Compacted() {
		l.sealer = &mirror.Sealer{ID: l.ID, Log: logs.AtRest(held, &l.Tail), Logger: l.Logger}
	}
}
