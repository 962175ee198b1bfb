package dev

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"geomq/configs"
	"geomq/internal/node"
)

var errStopped = errors.New("the node has stopped")

// Runner runs one node in this process. An operation may restart the node, which creates a new instance of node.Node.
// A Runner is safe for concurrent use.
type Runner struct {
	cancel context.CancelFunc
	done   chan struct{} // closed once err is set
	err    error

	mu      sync.Mutex // guards the following
	state   State
	changed chan struct{} // closed and replaced when state changes
}

// State describes the instances of a Runner's node.
type State struct {
	Starts  int        // the number of instances so far
	Current *node.Node // the latest instance, or nil
	Ready   *node.Node // the latest instance that has become ready, or nil
}

// Start runs a node until Stop is called or ctx is cancelled. It does not wait for the node.
func Start(ctx context.Context, cfg *configs.Config, opts node.Options) *Runner {
	ctx, cancel := context.WithCancel(ctx)
	r := &Runner{cancel: cancel, done: make(chan struct{}), changed: make(chan struct{})}
	go func() {
		defer close(r.done)
		r.err = node.Run(ctx, cfg, opts, func(ctx context.Context, n *node.Node) {
			r.update(func(s *State) { s.Current, s.Starts = n, s.Starts+1 })
			select {
			case <-n.Ready():
				r.update(func(s *State) { s.Ready = n })
			case <-ctx.Done():
			}
		})
	}()
	return r
}

func (r *Runner) update(change func(*State)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.state)
	close(r.changed)
	r.changed = make(chan struct{})
}

// State returns the current state.
func (r *Runner) State() State {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state
}

// AwaitStart blocks until the node has started at least n times, and returns the latest instance, which may not be
// ready. It fails if the node exits first.
func (r *Runner) AwaitStart(ctx context.Context, n int) (*node.Node, error) {
	return r.await(ctx, func(s State) bool { return s.Starts >= n })
}

// AwaitReady blocks until the latest instance is ready, and returns it. It fails if the node exits first.
func (r *Runner) AwaitReady(ctx context.Context) (*node.Node, error) {
	return r.await(ctx, func(s State) bool { return s.Ready != nil && s.Ready == s.Current })
}

func (r *Runner) await(ctx context.Context, condition func(State) bool) (*node.Node, error) {
	for {
		r.mu.Lock()
		state, changed := r.state, r.changed
		r.mu.Unlock()
		if condition(state) {
			return state.Current, nil
		}
		select {
		case <-changed:
		case <-r.done:
			return nil, cmp.Or(r.err, errStopped)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Done returns a channel that is closed when the node has exited.
func (r *Runner) Done() <-chan struct{} { return r.done }

// Stop stops the node, waits for it, and returns the error with which it exited. It is idempotent.
func (r *Runner) Stop() error {
	r.cancel()
	<-r.done
	return r.err
}
