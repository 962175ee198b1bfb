package status

import (
	"context"
	"sync"
	"time"

	"geomq/geo"
	"geomq/node/logs"
)

const (
	// detailsTTL is how long a log's details are cached. They take several broker requests, and many callers may want
	// them.
	lookPause = time.Second
	// refreshWait is how long a status waits for a refresh. refreshTimeout limits the refresh of one log, and
	// maxRefreshes the concurrent ones.
	lookPatience = 300 * time.Millisecond
	lookAtMost   = 2 * time.Second
	lookAtOnce   = 16
)

// details is the part of a log's status that is not in its stream's extent.
type seen struct {
	at        time.Time
	sealed    geo.Offset
	deletions uint64
	gaps      geo.Ranges
}

// refresher updates log details and ledger counts in the background. The zero value is ready for use.
type looks struct {
	logs, ledger once
	group        sync.WaitGroup

	mu   sync.Mutex // guards the fields below
	ctx  context.Context
	stop context.CancelFunc
}

// singleFlight runs at most one background call at a time.
type once struct {
	mu   sync.Mutex
	done chan struct{} // closed when the call ends; nil if none is running
}

// begin starts work unless it is running. The channel is closed when it ends.
func (o *once) begin(group *sync.WaitGroup, work func()) <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.done != nil {
		return o.done
	}
	done := make(chan struct{})
	o.done = done
	group.Go(func() {
		work()
		o.mu.Lock()
		defer o.mu.Unlock()
		close(done)
		o.done = nil
	})
	return done
}

// context returns a context that close cancels.
func (l *looks) context() context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx == nil {
		l.ctx, l.stop = context.WithCancel(context.Background())
	}
	return l.ctx
}

// close cancels the background work and waits for it.
func (l *looks) close() {
	l.context()
	l.stop()
	l.group.Wait()
}

// start refreshes stale details. wait blocks until that is done or refreshWait has passed, after which it continues in
// the background.
func (l *looks) lookAround(all []*Log, records *logs.Records) (wait func()) {
	ctx := l.context()
	timer := time.NewTimer(lookPatience)
	looked := []<-chan struct{}{
		l.logs.begin(&l.group, func() { lookAtAll(ctx, all) }),
		l.ledger.begin(&l.group, func() { records.Counts.Count(ctx, records.Ledger) }),
	}
	return func() {
		defer timer.Stop()
		for _, done := range looked {
			select {
			case <-done:
			case <-timer.C:
				return
			}
		}
	}
}

func lookAtAll(ctx context.Context, all []*Log) {
	var looking sync.WaitGroup
	defer looking.Wait()
	places := make(chan struct{}, lookAtOnce)
	for _, d := range all {
		if d.Now().Away != "" {
			continue
		}
		places <- struct{}{}
		looking.Go(func() {
			d.look(ctx)
			<-places
		})
	}
}

// cached returns the log's last details.
func (l *Log) looked() seen {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seen
}

// refresh updates the log's details. Values that the broker does not return stay unchanged.
func (l *Log) look(ctx context.Context) {
	now := l.looked()
	if time.Since(now.at) < lookPause {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookAtMost)
	defer cancel()
	held, err := l.Lookup(ctx)
	if err != nil {
		return
	}
	if block, ok, err := held.SealedTo(ctx); err == nil {
		now.sealed = 0
		if ok {
			now.sealed = block.Range().Last
		}
	}
	if last, err := held.Store.Records.Deletions.Last(ctx, l.ID); err == nil {
		now.deletions = last
	}
	if !l.IsOrigin() {
		if gaps, err := held.Gaps(ctx); err == nil {
			now.gaps = gaps
		}
	}
	now.at = time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen = now
}
