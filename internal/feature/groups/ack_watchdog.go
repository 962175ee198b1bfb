package groups

import (
	"sync"
	"time"

	"geomq/geo/group"
	"geomq/internal/service/logs"
)

// ackOverdue is how long after its last reconciliation a consumer's acknowledgements are read without the worker.
const ackOverdue = roundInterval * 3 / 2

// ackWatchdog adds a consumer's acknowledgements to the group's position while its reconciliation is overdue. A round
// can wait seconds for JetStream, for example after a broker restart, while members keep processing messages. If the
// region then failed, another region would deliver all of them again.
//
// The zero value is stopped.
type ackWatchdog struct {
	mu    sync.Mutex // guards timer; held while acknowledgements are added
	timer *time.Timer
}

// start watches a consumer if its members may acknowledge messages. The watchdog must be stopped before the consumer
// is reset, because the stored state may then belong to another incarnation.
func (d *ackWatchdog) start(held logs.Stored, positions *Positions, key PositionKey, v *group.View) {
	if !v.Here.Exists || v.Here.Life != v.Progress.Life {
		return
	}
	if v.Here.Paused && v.Here.Open == 0 { // nothing is in flight, and nothing will be delivered
		return
	}
	life, turn := v.Progress.Life, v.Progress.Turn
	d.mu.Lock()
	defer d.mu.Unlock()
	var timer *time.Timer
	timer = time.AfterFunc(ackOverdue, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.timer != timer {
			return
		}
		if acked, err := held.Acked(key.Group); err == nil { // the next reconciliation reports an error
			positions.AddProgress(key, group.Progress{Life: life, Turn: turn, Done: group.Except(acked.Last, acked.Undone())})
		}
		timer.Reset(roundInterval)
	})
	d.timer = timer
}

// stop returns once no more acknowledgements will be added.
func (d *ackWatchdog) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
}
