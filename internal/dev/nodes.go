package dev

import (
	"context"
	"slices"
	"sync"

	"geomq/node"
)

// nodes holds the nodes that have become ready. An operation may restart a node, which replaces its entry.
type nodes struct {
	mu    sync.Mutex // guards ready
	ready []*node.Node
}

// onStart returns the node.Run callback for node i.
func (s *nodes) onStart(i int) func(context.Context, *node.Node) {
	return func(ctx context.Context, n *node.Node) {
		select {
		case <-n.Ready():
		case <-ctx.Done():
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ready[i] = n
	}
}

// all returns the nodes, with nil for those that are not ready yet.
func (s *nodes) all() []*node.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.ready)
}
