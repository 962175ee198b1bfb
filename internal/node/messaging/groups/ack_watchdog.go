package groups

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/consume/consumers"
	"geomq/geo/group"
	"geomq/internal/node/service/logs"
)

// ackOverdue is how long after the last complete round the consumers' acknowledgements are read without the worker.
const ackOverdue = roundInterval * 3 / 2

// ackWatchdog adds the acknowledgements of a log's consumers to their groups' positions while a round is overdue. A round
// can wait seconds for the broker, for example after a broker restart, while members keep processing messages. If the
// region then failed, another region would deliver all of them again.
type ackWatchdog struct {
	positions *Positions
	timer     *time.Timer
	consumers atomic.Pointer[[]*consumer]
}

func newAckWatchdog(positions *Positions) *ackWatchdog {
	d := &ackWatchdog{positions: positions, timer: time.NewTimer(ackOverdue)}
	d.watch(nil)
	return d
}

// watch replaces the consumers.
func (d *ackWatchdog) watch(consumers []*consumer) {
	if previous := d.consumers.Swap(&consumers); previous != nil && len(*previous) == 0 {
		d.postpone() // the timer does not run without consumers
	}
}

// postpone records that all consumers have been reconciled.
func (d *ackWatchdog) postpone() { d.timer.Reset(ackOverdue) }

// suspend stops the watchdog until the next postpone.
func (d *ackWatchdog) suspend() { d.timer.Stop() }

// run blocks until ctx is cancelled.
func (d *ackWatchdog) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.timer.C:
		}
		consumers := *d.consumers.Load()
		for _, c := range consumers {
			if ctx.Err() == nil {
				c.watchdog.collect(d.positions)
			}
		}
		if len(consumers) > 0 {
			d.timer.Reset(roundInterval)
		}
	}
}

// watchedAcks is the ackWatchdog's state for one consumer. The zero value is stopped.
type watchedAcks struct {
	mu    sync.Mutex  // guards the fields below; held while acknowledgements are added
	held  logs.Stored // zero while it is stopped
	key   PositionKey
	life  uint64
	turn  group.Turn
	stamp consumers.Stamp // of the state that the position has
}

// start watches a consumer if its members may acknowledge messages. It must be stopped before the consumer is reset, because
// the stored state may then belong to another incarnation.
func (a *watchedAcks) start(held logs.Stored, key PositionKey, v *group.View) {
	if !v.Here.Exists || v.Here.Life != v.Progress.Life {
		return
	}
	if v.Here.Paused && v.Here.Open == 0 { // nothing is in flight, and nothing will be delivered
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.held = held
	a.key = key
	a.life = v.Progress.Life
	a.turn = v.Progress.Turn
}

// stop returns once no more acknowledgements will be added.
func (a *watchedAcks) stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.held = logs.Stored{}
}

func (a *watchedAcks) collect(positions *Positions) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.held.CommitLog == nil {
		return
	}
	stamp := a.held.AckedStamp(a.key.Group)
	if stamp == a.stamp {
		return
	}
	if acked, err := readAcks(a.held, a.key.Group, a.life); err == nil { // the next reconciliation reports an error
		a.stamp = stamp
		progress := group.Progress{Life: a.life, Turn: a.turn, Done: group.Except(acked.Last, acked.Undone())}
		positions.addWith(a.key, progress, evidenceOf(&acked, a.life))
	}
}
