package node

import (
	"context"

	"geomq/internal/logs"
)

// masterWorker runs the workers of the region's own logs as master or as slave.
type masterWorker struct{ node *Node }

func (w masterWorker) Lead(ctx context.Context, log *logs.Log) {
	d := w.node.workers.of(log.ID)
	d.serve(ctx)
	d.origin.Close()
}

func (w masterWorker) Copy(ctx context.Context, log *logs.Log) {
	w.node.workers.of(log.ID).whileLeading(ctx)
}

func (w masterWorker) Rest(ctx context.Context, log *logs.Log, change func(context.Context) error) error {
	return w.node.workers.of(log.ID).copy.Pause(ctx, change)
}

func (w masterWorker) Mending(log *logs.Log) string {
	return w.node.workers.of(log.ID).copy.RepairStatus()
}
