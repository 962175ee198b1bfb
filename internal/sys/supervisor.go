package sys

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// ErrKeyRemoved is the cause with which a Supervisor cancels a task whose key has left the set.
var ErrKeyRemoved = errors.New("the task's key was removed")

// Supervisor runs one task for each key of a set that changes, such as the regions of a deployment. A task that returns
// early is not restarted while its key stays in the set. A Supervisor is safe for concurrent use.
type Supervisor[K comparable] struct {
	ctx     context.Context
	run     func(context.Context, K)
	running sync.WaitGroup

	mu    sync.Mutex // guards tasks
	tasks map[K]*task
}

type task struct {
	cancel context.CancelCauseFunc
	done   chan struct{}
}

// NewSupervisor returns a Supervisor without tasks. Cancelling ctx stops all of them.
func NewSupervisor[K comparable](ctx context.Context, run func(context.Context, K)) *Supervisor[K] {
	return &Supervisor[K]{ctx: ctx, run: run, tasks: map[K]*task{}}
}

// Start starts the task of key, unless it has one.
func (s *Supervisor[K]) Start(key K) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tasks[key] != nil {
		return
	}
	ctx, cancel := context.WithCancelCause(s.ctx)
	t := &task{cancel: cancel, done: make(chan struct{})}
	s.tasks[key] = t
	s.running.Go(func() {
		defer close(t.done)
		defer cancel(nil)
		s.run(ctx, key)
	})
}

// Stop cancels the task of key, and waits for it to return.
func (s *Supervisor[K]) Stop(key K) {
	s.stop(func(k K) bool { return k == key })
}

// stop cancels the tasks of the matching keys, and waits for them to return.
func (s *Supervisor[K]) stop(matches func(K) bool) {
	var stopping []*task
	s.mu.Lock()
	for key, t := range s.tasks {
		if matches(key) {
			t.cancel(ErrKeyRemoved)
			stopping = append(stopping, t)
			delete(s.tasks, key)
		}
	}
	s.mu.Unlock()
	for _, t := range stopping {
		<-t.done
	}
}

// Wait blocks until all tasks have returned.
func (s *Supervisor[K]) Wait() { s.running.Wait() }

// Supervise runs one task for each key until ctx is cancelled, and then waits for the tasks. watch returns the current
// keys, and a channel that is closed when they may have changed. The tasks of removed keys return before those of new
// keys start.
func Supervise[K comparable](ctx context.Context, watch func() ([]K, <-chan struct{}), run func(context.Context, K)) {
	s := NewSupervisor(ctx, run)
	defer s.Wait()
	for ctx.Err() == nil {
		keys, changed := watch()
		s.stop(func(key K) bool { return !slices.Contains(keys, key) })
		for _, key := range keys {
			s.Start(key)
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
