package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"geomq/configs"
	"geomq/internal/node/operations/settings"
)

// errRestart is returned by Node.Run when the node must restart to apply a change that cannot be made while it runs.
var errRestart = errors.New("the node must restart")

// Run runs a node until ctx is cancelled, and then returns nil. If an operation requires a restart, or the name in
// advertise.gossip resolves to a new address, Run replaces the node with a new one on the same data directory and
// ports. Publishes are rejected for a second or two meanwhile. Run calls onStart for each node, with a context that is
// cancelled when that node stops, and waits for it to return.
func Run(ctx context.Context, cfg *configs.Config, opts Options, onStart func(context.Context, *Node)) error {
	var previous *settings.File
	for {
		n, err := New(cfg, opts)
		if err == nil {
			if previous != nil {
				n.settings.Inherit(previous)
			}
			err = runWith(ctx, n, onStart)
		}
		if !errors.Is(err, errRestart) {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
		select {
		case <-n.shared.Gossip.Moved():
			n.log.Info("restarting the node to announce its new address")
		default:
			n.log.Info("restarting the node to apply an operation or a repair")
		}
		previous = n.settings
		cfg = previous.Running()
	}
}

func runWith(ctx context.Context, n *Node, onStart func(context.Context, *Node)) error {
	nodeCtx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { onStart(nodeCtx, n) })
	return n.Run(ctx)
}

// restartSignal asks a node to shut down gracefully, so that the package-level Run restarts it.
type restartSignal struct {
	requested atomic.Bool
	done      chan struct{} // closed by the first Request
}

func (s *restartSignal) Request() {
	if !s.requested.Swap(true) {
		close(s.done)
	}
}

func (s *restartSignal) Requested() bool { return s.requested.Load() }
