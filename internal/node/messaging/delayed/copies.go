package delayed

import (
	"context"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/internal/node/messaging/delayed/machine"
)

const (
	// yieldInterval is the time between two checks of a message that waits for a copy.
	yieldInterval = 50 * time.Millisecond
	// receiptTimeout bounds the lookups for one batch of tasks.
	receiptTimeout = time.Second
)

// copyFilter keeps the sender from publishing several copies of a message. It belongs to the sender's goroutine.
type copyFilter struct {
	// yielded are the messages that wait for a copy. Their tasks return to the machine at resumeAt.
	yielded  []machine.Position
	resumeAt time.Time
}

// filter returns the tasks to execute now, and the messages of which this region holds a published copy. It keeps the
// other tasks until resume returns them.
func (f *copyFilter) filter(ctx context.Context, w *logWorker, tasks []machine.Task) (ready []machine.Task, redundant []machine.Position) {
	ctx, cancel := context.WithTimeout(ctx, receiptTimeout)
	defer cancel()
	began := time.Now()
	checked := map[machine.Location]bool{}
	missing := func(l machine.Location) bool {
		if _, ok := checked[l]; !ok {
			checked[l] = holds(ctx, w, l)
		}
		return !checked[l]
	}
	replicated := func(r machine.Receipt) bool { return !slices.ContainsFunc(r, missing) }
	for _, t := range tasks {
		w.mu.Lock()
		receipts := w.machine.Receipts(t.Position)
		yields := t.Kind == schedule.Sent && w.machine.Yield(t.Position, time.Now())
		w.mu.Unlock()
		switch {
		case slices.ContainsFunc(receipts, replicated):
			redundant = append(redundant, t.Position)
		case yields:
			f.yielded = append(f.yielded, t.Position)
		default:
			ready = append(ready, t)
		}
	}
	// If slow lookups counted towards the interval, the same batch would return each time, and block the later tasks.
	f.resumeAt = f.resumeAt.Add(time.Since(began))
	return ready, redundant
}

// resume returns the waiting tasks to the machine, at most once in each yieldInterval.
func (f *copyFilter) resume(m *machine.Machine) {
	if time.Now().Before(f.resumeAt) {
		return
	}
	for _, p := range f.yielded {
		m.Retry(p)
	}
	f.yielded = nil
	f.resumeAt = time.Now().Add(yieldInterval)
}

// holds reports whether this region can read an entry. After any error the message is published, which is safe.
func holds(ctx context.Context, w *logWorker, l machine.Location) bool {
	id, err := geo.ParseCommitLog(l.Stream)
	if err != nil {
		return false
	}
	held, err := w.Store.Lookup(ctx, id)
	if err == nil {
		_, err = held.Entry(ctx, l.Offset)
	}
	return err == nil
}
