package status

import (
	"context"
	"sync"
	"time"

	"geomq/geo"
	"geomq/internal/node/service/logs"
)

const (
	// detailsTTL is how long a log's details are cached. They take several broker requests, and many callers may want
	// them.
	detailsTTL = time.Second
	// refreshWait is how long a status waits for a refresh. refreshTimeout limits the refresh of one log, and
	// maxRefreshes the concurrent ones.
	refreshWait    = 300 * time.Millisecond
	refreshTimeout = 2 * time.Second
	maxRefreshes   = 16
)

// details is the part of a log's status that is not in its stream's extent.
type details struct {
	at        time.Time
	sealed    geo.Offset
	deletions uint64
	gaps      geo.Ranges
}

// refresher updates log details and ledger counts in the background. The zero value is ready for use.
type refresher struct {
	logs, ledger singleFlight
	group        sync.WaitGroup

	mu   sync.Mutex // guards the fields below
	ctx  context.Context
	stop context.CancelFunc
}

// singleFlight runs at most one background call at a time.
type singleFlight struct {
	mu   sync.Mutex
	done chan struct{} // closed when the call ends; nil if none is running
}

// begin starts work unless it is running. The channel is closed when it ends.
func (f *singleFlight) begin(group *sync.WaitGroup, work func()) <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.done != nil {
		return f.done
	}
	done := make(chan struct{})
	f.done = done
	group.Go(func() {
		work()
		f.mu.Lock()
		defer f.mu.Unlock()
		close(done)
		f.done = nil
	})
	return done
}

// context returns a context that close cancels.
func (r *refresher) context() context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx == nil {
		r.ctx, r.stop = context.WithCancel(context.Background())
	}
	return r.ctx
}

// close cancels the background work and waits for it.
func (r *refresher) close() {
	r.context()
	r.stop()
	r.group.Wait()
}

// start refreshes stale details. wait blocks until that is done or refreshWait has passed, after which it continues in
// the background.
func (r *refresher) start(all []*Log, records *logs.Records) (wait func()) {
	ctx := r.context()
	timer := time.NewTimer(refreshWait)
	cached := []<-chan struct{}{
		r.logs.begin(&r.group, func() { refreshAll(ctx, all) }),
		r.ledger.begin(&r.group, func() { records.Counts.Count(ctx, records.Ledger) }),
	}
	return func() {
		defer timer.Stop()
		for _, done := range cached {
			select {
			case <-done:
			case <-timer.C:
				return
			}
		}
	}
}

func refreshAll(ctx context.Context, all []*Log) {
	var looking sync.WaitGroup
	defer looking.Wait()
	slots := make(chan struct{}, maxRefreshes)
	for _, d := range all {
		if d.State().DownBroker != "" {
			continue
		}
		slots <- struct{}{}
		looking.Go(func() {
			d.refresh(ctx)
			<-slots
		})
	}
}

// cached returns the log's last details.
func (l *Log) cached() details {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seen
}

// refresh updates the log's details. Values that the broker does not return stay unchanged.
func (l *Log) refresh(ctx context.Context) {
	now := l.cached()
	if time.Since(now.at) < detailsTTL {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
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
