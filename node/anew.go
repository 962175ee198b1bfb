package node

import (
	"context"
	"errors"
	"sync"

	"geomq/configs"
	"geomq/node/settings"
)

// errRestart is returned by Node.Run when the node must restart to apply a change that cannot be made while it runs.
var errAnew = errors.New("the node must restart")

// Run runs a node until ctx is cancelled, and then returns nil. If an operation requires a restart, or the name in
// advertise.gossip resolves to a new address, Run replaces the node with a new one on the same data directory and
// ports. Publishes are rejected for a second or two meanwhile. Run calls onStart for each node, with a context that is
// cancelled when that node stops, and waits for it to return.
func Run(ctx context.Context, cfg *configs.Config, opts Options, begun func(context.Context, *Node)) error {
	var before *settings.File
	for {
		n, err := New(cfg, opts)
		if err == nil {
			if before != nil {
				n.settings.GoOn(before)
			}
			err = runWith(ctx, n, begun)
		}
		if !errors.Is(err, errAnew) {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
		select {
		case <-n.members.Moved():
			n.log.Info("restarting the node to announce its new address")
		default:
			n.log.Info("restarting the node to apply an operation")
		}
		before = n.settings
		cfg = before.Running()
	}
}

func runWith(ctx context.Context, n *Node, begun func(context.Context, *Node)) error {
	life, end := context.WithCancel(ctx)
	var beside sync.WaitGroup
	defer beside.Wait()
	defer end()
	beside.Go(func() { begun(life, n) })
	return n.Run(ctx)
}
