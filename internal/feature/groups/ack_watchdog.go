package groups

import (
	"context"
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

	// These are set by suspend. Only the worker uses them.
	resume       context.Context
	cancelResume func() bool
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

// suspend stops the timer of an idle consumer until resume is cancelled.
func (d *ackWatchdog) suspend(resume context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if timer := d.timer; timer != nil {
		timer.Stop()
		d.resume = resume
		d.cancelResume = context.AfterFunc(resume, func() { timer.Reset(0) })
	}
}

// resumed reports whether a suspension has ended.
func (d *ackWatchdog) resumed() bool { return d.resume != nil && d.resume.Err() != nil }

// endSuspension restarts the timer if it is suspended.
func (d *ackWatchdog) endSuspension() {
	if d.resume != nil && d.cancelResume() {
		d.timer.Reset(ackOverdue) // only the worker replaces the timer
	}
	d.resume = nil
}

// stop returns once no more acknowledgements will be added.
func (d *ackWatchdog) stop() {
	d.endSuspension()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
}

// roundMonitor detects that a worker is blocked, and may miss the events of its idle consumers. Only the worker calls its methods.
type roundMonitor struct {
	// overdue is cancelled when ackOverdue has passed since the last call of progress.
	overdue context.Context
	timer   *time.Timer
}

// progress records that a round has begun or ended.
func (m *roundMonitor) progress() {
	if m.timer != nil && m.timer.Stop() {
		m.timer.Reset(ackOverdue)
		return
	}
	overdue, cancel := context.WithCancel(context.Background())
	m.overdue = overdue
	m.timer = time.AfterFunc(ackOverdue, cancel)
}
