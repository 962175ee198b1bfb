package delayed

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

// targetInterval is the time between two reads of the target log's retirement.
const targetInterval = time.Second

// targetState records whether the target log is retired or being migrated. That is stored with the target's streams, whose
// leaders may be other brokers, and is too slow to read for each message.
type targetState struct {
	mu     sync.Mutex // guards the fields below
	readAt time.Time  // when the read of closed began; zero while it is unknown
	closed string     // why the target refuses producers, or ""
}

func (t *targetState) get() (closed string, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.closed, !t.readAt.IsZero()
}

// set ignores a read that began before the last one, because it may have missed a retirement.
func (t *targetState) set(closed string, readAt time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if readAt.After(t.readAt) {
		t.closed = closed
		t.readAt = readAt
	}
}

// watchTarget keeps w.target current until ctx is cancelled.
func (w *logWorker) watchTarget(ctx context.Context) {
	for ctx.Err() == nil {
		_ = w.readTarget(ctx) // the last state stands, and the status reports the unavailable log
		sys.Tick(ctx, targetInterval)
	}
}

// readTarget updates w.target from the first queue that answers, because all queues are retired together.
func (w *logWorker) readTarget(ctx context.Context) (err error) {
	began := time.Now()
	var closed string
	for _, queue := range w.scheduler.Queues.Writable(w.name) {
		closed, err = readClosed(ctx, queue)
		if err == nil {
			break
		}
	}
	if err == nil {
		w.target.set(closed, began)
	}
	return err
}

func readClosed(ctx context.Context, queue *logs.Log) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, decideTimeout)
	defer cancel()
	held, err := queue.Lookup(ctx)
	if errors.Is(err, mirror.ErrNoLog) {
		return "", nil // it is about to be created
	}
	if err != nil {
		return "", err
	}
	return held.Closed(ctx)
}

// whyTargetRefuses returns why no message may be accepted for the target log, or "". A short closure, as during a
// recovery, is no reason, because the message is delivered afterwards.
func (w *logWorker) whyTargetRefuses(ctx context.Context) string {
	if closed, known := w.target.get(); known {
		return closed
	}
	ctx, cancel := context.WithTimeout(ctx, decideTimeout)
	defer cancel()
	if err := w.readTarget(ctx); err != nil {
		return fmt.Sprintf("its state is unknown (%v): try again", err)
	}
	closed, _ := w.target.get()
	return closed
}
