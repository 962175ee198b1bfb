package shard

import (
	"cmp"
	"context"
	"sync"
	"time"

	"geomq/internal/sys"
)

// TickInterval is the time between two calls of Driver.Tick.
const TickInterval = 100 * time.Millisecond

// Driver commits a shard's batches, alone or by consensus. Tick and Process are the shard's loop, and Work is its worker.
type Driver interface {
	Tick(now time.Time)
	// Process handles the input that has arrived. After an error, the shard must be closed.
	Process() error
	// Work is like Shard.Work.
	Work() (more bool, err error)
}

// WakeWorker makes Run call Driver.Work.
func (s *Shard) WakeWorker() { s.jobs.wake.Notify() }

// Run runs the loop and the worker until either fails, or ctx is cancelled. In that case it writes a checkpoint, so that the next
// start has nothing to replay. It does not close the shard.
func (s *Shard) Run(ctx context.Context, d Driver) error {
	running, stop := context.WithCancel(ctx)
	var worker sync.WaitGroup
	var workErr error
	worker.Go(func() {
		workErr = s.runWorker(running, d)
		stop()
	})
	err := s.runLoop(running, d)
	stop()
	s.Resign()
	worker.Wait()
	if err := cmp.Or(workErr, err); err != nil {
		return err
	}
	return s.Checkpoint()
}

func (s *Shard) runLoop(ctx context.Context, d Driver) error {
	tick := time.NewTimer(sys.UntilTick(TickInterval)) // all shards share their wakeups, and the writes of their heartbeats
	defer tick.Stop()
	for {
		if err := d.Process(); err != nil {
			return err
		}
		select {
		case <-tick.C:
			tick.Reset(sys.UntilTick(TickInterval))
			d.Tick(time.Now())
		case <-s.wake:
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *Shard) runWorker(ctx context.Context, d Driver) error {
	for ctx.Err() == nil {
		more, err := d.Work()
		if err != nil {
			return err
		}
		if !more {
			select {
			case <-s.jobs.wake:
			case <-ctx.Done():
			}
		}
	}
	return nil
}
