package view

import (
	"context"
	"errors"
	"sync"

	"geomq/geo"
	"geomq/internal/sys"
	"geomq/mirror"
)

// inputs reads the CommitLogs for one run of a Builder.
type inputs struct {
	*Builder
	conflicts *conflicts
}

// read sends a CommitLog's entries to the merger, starting at from. It waits for a log that is missing or shorter.
func (in inputs) read(ctx context.Context, log geo.CommitLog, from geo.Offset, to chan<- batch) {
	for ctx.Err() == nil {
		err := in.readOn(ctx, log, &from, to)
		if errors.Is(err, mirror.ErrNoLog) {
			err = nil // its link has yet to create the replica
		}
		readTask(log).Report(ctx, err)
		sys.Sleep(ctx, retryDelay)
	}
}

func readTask(log geo.CommitLog) sys.Task {
	return sys.Task{Name: "read a log for its merged view", Log: log.Stream()}
}

func (in inputs) readOn(ctx context.Context, log geo.CommitLog, from *geo.Offset, to chan<- batch) error {
	held, err := in.Holder.Held(ctx, log)
	if err != nil {
		return err
	}
	defer readTask(log).Connected(ctx)()
	extent, err := in.awaitHistory(ctx, log, held, *from-1)
	if err != nil {
		return err
	}
	reader, err := held.Read(ctx, *from)
	if err != nil {
		return err
	}
	defer reader.Close()
	for {
		some, err := reader.Next(ctx)
		if err != nil {
			return err
		}
		last := some[len(some)-1].Offset
		if last-*from >= geo.Offset(len(some)) { // a gap may mean a new epoch
			if extent, err = held.Extent(ctx); err != nil {
				return err
			}
		}
		next := batch{log: log, epochs: extent.Epochs, entries: some, done: make(chan struct{})}
		select {
		case to <- next:
			<-next.done // the merger always closes it
		case <-ctx.Done():
			return ctx.Err()
		}
		*from = last + 1
	}
}

// watermark is the last offset that the view has stored.
type watermark struct {
	mu      sync.Mutex // guards the fields below
	at      geo.Offset
	changed sys.Notifier // notified when at changes
}

func (w *watermark) set(at geo.Offset) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.at = at
	w.changed.Notify()
}

func (w *watermark) reached(at geo.Offset) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.at >= at
}

// await blocks until the view has stored at. It returns false if writing fails or ctx is cancelled.
func (w *watermark) await(ctx context.Context, at geo.Offset, failed <-chan struct{}) bool {
	for {
		w.mu.Lock()
		done, changed := w.at >= at, w.changed.Receive()
		w.mu.Unlock()
		if done {
			return true
		}
		select {
		case <-changed:
		case <-failed:
			return false
		case <-ctx.Done():
			return false
		}
	}
}
