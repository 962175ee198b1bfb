package recovery

import (
	"context"
	"time"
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
		done := true // if the node is not active, the next recovery consults the gate
		m.Role.WithinRole(ctx, func(ctx context.Context) {
			m.Queues.Advance(ctx)
			done = m.syncAll(ctx)
		})
		switch {
		case m.Queues.Waiting():
			timer.Reset(queuePollInterval)
		case !done || m.Role.SharesStreams():
			timer.Reset(fenceRetryInterval)
		default:
			timer.Stop()
		}
	}
}

// syncAll reports whether the fences of all open logs match their gates.
func (m *Manager) syncAll(ctx context.Context) (done bool) {
	done = true
	for _, origin := range m.Workers.Origins() {
		if !origin.IsOrigin() || origin.ID.Control() || origin.queue.Former() || !origin.Opened() || !origin.Leads.Load() {
			continue
		}
		if err := origin.SyncFence(ctx, origin.Gate.Why()); err != nil {
			done = false
			if ctx.Err() == nil {
				origin.Logger.Error("could not fence or unfence the log, retrying", "error", err)
			}
		}
	}
	return done
}
