package groups

import (
	"sync"
	"time"

	"geomq/geo/group"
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

// start calls add after ackOverdue and then every roundInterval, until stop is called.
func (d *ackWatchdog) start(add func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var timer *time.Timer
	timer = time.AfterFunc(ackOverdue, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.timer == timer {
			add()
			timer.Reset(roundInterval)
		}
	})
	d.timer = timer
}

// stop waits for a running call of add.
func (d *ackWatchdog) stop() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
}

// watchAcks starts the watchdog of a consumer whose members may acknowledge messages. It must be stopped before the
// consumer is reset, because the stored state may then belong to another incarnation.
func (w *logWorker) watchAcks(key PositionKey, state *consumer, v *group.View) {
	if !v.Here.Exists || v.Here.Life != v.Progress.Life || v.Here.Paused && v.Here.Open == 0 {
		return
	}
	held, life, turn := w.held, v.Progress.Life, v.Progress.Turn
	state.watchdog.start(func() {
		if acked, err := held.Acked(key.Group); err == nil { // the next reconciliation reports an error
			w.coord.Positions.AddProgress(key, group.Progress{Life: life, Turn: turn, Done: group.Except(acked.Last, acked.Undone())})
		}
	})
}

func (w *logWorker) stopWatchdogs() {
	for _, state := range w.known {
		state.watchdog.stop()
	}
}
