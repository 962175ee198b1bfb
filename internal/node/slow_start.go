package node

import (
	"context"
	"time"

	"geomq/internal/sys"
)

const (
	// The first unpacedStarts workers start at once, and the others in bursts of startBurst.
	unpacedStarts = 200
	startBurst    = 30
	// The next burst begins after calmSamples consecutive samples without a run queue, or after maxBurstDelay.
	calmSamples        = 4
	calmSampleInterval = 5 * time.Millisecond
	maxBurstDelay      = 2 * time.Second
)

// slowStart starts a node's workers no faster than its CPU allows. Opening a log takes many steps with timeouts. If thousands competed
// for the processors, most of those would expire, and the retries would keep the node saturated. It is not safe for concurrent use.
type slowStart struct {
	// isQueued reports whether a goroutine is waiting for a processor.
	isQueued func() bool
	count    int
	previous <-chan struct{} // closed when the last worker has had its turn; nil if that was at once
}

// next returns a function that blocks until the next worker may start, or ctx is cancelled. It must be called once.
func (s *slowStart) next() (await func(ctx context.Context)) {
	s.count++
	if s.count <= unpacedStarts {
		return func(context.Context) {}
	}
	beginsBurst := (s.count-unpacedStarts)%startBurst == 1
	previous := s.previous
	done := make(chan struct{})
	s.previous = done
	return func(ctx context.Context) {
		defer close(done)
		if previous != nil {
			select {
			case <-previous:
			case <-ctx.Done():
			}
		}
		if beginsBurst {
			s.awaitCalm(ctx)
		}
	}
}

func (s *slowStart) awaitCalm(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxBurstDelay)
	defer cancel()
	for calm := 0; calm < calmSamples && sys.Sleep(ctx, calmSampleInterval); {
		calm++
		if s.isQueued() {
			calm = 0
		}
	}
}
