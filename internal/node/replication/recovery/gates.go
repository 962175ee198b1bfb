package recovery

import (
	"context"
	"fmt"
	"time"

	"geomq/internal/sys"
)

// fenceRetryInterval is the delay before fencing or unfencing is retried. In a cluster, all logs are checked at this
// interval, because another broker may have fenced a log that this one now leads.
const fenceRetryInterval = time.Second

// queuePollInterval is how often queues that wait for others are checked.
const queuePollInterval = 50 * time.Millisecond

// SyncFences keeps the fences of open logs in line with their publish blocks until ctx is cancelled. It also applies
// changes to the number of queues, because both fence logs and must not do so concurrently.
func (m *Manager) SyncFences(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-m.Gate.Changed():
		}
		var queueErr, fenceErr error // if the node is not active, the next recovery consults the gate
		m.Role.WithinRole(ctx, func(ctx context.Context) {
			queueErr = m.Queues.Advance(ctx)
			fenceErr = m.syncAll(ctx)
		})
		sys.Task{Name: "change the number of queues"}.Report(ctx, queueErr)
		sys.Task{Name: "fence or unfence a log"}.Report(ctx, fenceErr)
		sys.Sleep(ctx, time.Duration(m.Store.IdleStretch()-1)*queuePollInterval) // each log that opens asks for another pass over all
		switch {
		case m.Queues.Waiting():
			timer.Reset(m.Store.Stretched(queuePollInterval))
		case queueErr != nil || fenceErr != nil || m.Role.SharesStreams():
			timer.Reset(fenceRetryInterval)
		default:
			timer.Stop()
		}
	}
}

// syncAll makes the fences of all open logs match their gates, and returns the last error.
func (m *Manager) syncAll(ctx context.Context) (failed error) {
	for _, origin := range m.Workers.Origins() {
		if !origin.IsOrigin() || origin.ID.Control() || origin.queue.Former() || !origin.Opened() || !origin.Leads.Load() {
			continue
		}
		if err := origin.SyncFence(ctx, origin.Gate.Why()); err != nil {
			failed = fmt.Errorf("%s: %w", origin.ID, err)
		}
	}
	return failed
}
