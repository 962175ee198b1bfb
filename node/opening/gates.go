package opening

import (
	"context"
	"time"
)

// closePause is when it is tried again to close or open a log. In a cluster, where another broker
// may have fenced a log that this one leads by now, all are looked at as often.
const closePause = time.Second

// queuesPause is how often queues are looked at that wait for others.
const queuesPause = 50 * time.Millisecond

// Obey closes open logs to producers when there is a reason to, and opens them when there is
// none any more, until ctx ends. It also carries out changes of the number of queues: both
// fence logs, and must not do so at once.
func (k *Keeper) Obey(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-k.Gate.Changed():
		}
		done := true // where nobody works just now, whoever opens the logs next asks the gate
		k.Lead.Within(ctx, func(ctx context.Context) {
			k.Advance(ctx)
			done = k.obeyAll(ctx)
		})
		switch {
		case k.Waiting():
			timer.Reset(queuesPause)
		case !done || k.Config.Broker.Clustered():
			timer.Reset(closePause)
		default:
			timer.Stop()
		}
	}
}

// obeyAll tells whether all open logs are as their gates are.
func (k *Keeper) obeyAll(ctx context.Context) (done bool) {
	done = true
	for _, d := range k.Origins() {
		if !d.IsOrigin() || d.ID.Control() || d.queue.Former() || !d.Opened() || !d.Leads.Load() {
			continue
		}
		if err := d.Obey(ctx, d.Gate.Why()); err != nil {
			done = false
			if ctx.Err() == nil {
				d.Logger.Error("could not close the log to producers, or open it, trying again", "error", err)
			}
		}
	}
	return done
}
