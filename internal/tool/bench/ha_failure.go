package bench

import (
	"context"
	"fmt"
	"time"

	"geomq/internal/tool/lab"
)

// failure is the effect of one master failure on the client.
type failure struct {
	node string
	// first and all are samples for HARow.FirstAcks and HARow.AllQueues.
	first, all time.Duration
}

func (f failure) String() string {
	text := "first new ack after " + f.first.Round(time.Millisecond).String()
	if f.all != f.first {
		text += ", in all queues after " + f.all.Round(time.Millisecond).String()
	}
	return text
}

// failMaster kills or suspends a queue's master, measures the time until writes resume, and revives it. If nothing can
// take over, it is revived immediately.
func (r *haRegion) failMaster(ctx context.Context, stream string) (d failure, err error) {
	masters, err := r.masters(ctx)
	if err != nil {
		return d, err
	}
	n := masters[stream]
	d.node = n.Name
	var others []string
	for _, s := range r.streams {
		if !r.setup.waits || masters[s] != n {
			others = append(others, s)
		}
	}
	acks, stop := r.client.listen(10_000)
	defer stop()
	if r.cfg.Stop {
		n.Pause()
		defer n.Resume()
	} else {
		n.Kill()
	}
	ended := time.Now()
	if len(others) > 0 {
		if d.first, err = firstAck(ctx, acks, ended, others); err != nil {
			return d, err
		}
	}
	if err := r.revive(ctx, n, ended); err != nil {
		return d, err
	}
	d.all = d.first
	if len(others) < len(r.streams) {
		if d.all, err = firstAck(ctx, acks, ended, r.streams); err != nil {
			return d, err
		}
	}
	if len(others) == 0 {
		d.first = d.all
	}
	return d, r.recover(ctx, n)
}

// revive undoes failMaster.
func (r *haRegion) revive(ctx context.Context, n *lab.Node, ended time.Time) error {
	if !r.cfg.Stop {
		return n.Launch()
	}
	if err := sleepFor(ctx, pauseTime-time.Since(ended)); err != nil {
		return err
	}
	n.Resume()
	return nil
}

// recover waits until the region can tolerate the next failure.
func (r *haRegion) recover(ctx context.Context, n *lab.Node) (err error) {
	switch {
	case r.setup.brokers == 1:
		return nil
	case r.setup.elects:
		err = r.awaitSlaves(ctx)
	default:
		err = n.AwaitReady(ctx)
	}
	if err != nil {
		return err
	}
	return sleepFor(ctx, settleTime)
}

// firstAck waits until each of streams has acknowledged a message that was published
// after since.
func firstAck(ctx context.Context, acks <-chan ack, since time.Time, streams []string) (time.Duration, error) {
	late := time.NewTimer(lab.Timeout)
	defer late.Stop()
	silent := map[string]bool{}
	for _, s := range streams {
		silent[s] = true
	}
	for {
		select {
		case a := <-acks:
			if a.published.After(since) {
				delete(silent, a.stream)
			}
			if len(silent) == 0 {
				return time.Since(since), nil
			}
		case <-late.C:
			return 0, fmt.Errorf("%w: %d of %d queues have acknowledged nothing for %s", ErrStuck, len(silent), len(streams), lab.Timeout)
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}
