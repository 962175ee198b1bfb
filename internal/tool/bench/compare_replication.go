package bench

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/internal/sys"
)

const (
	// cooldownTime separates a measurement from the deferred work of the previous step, such as sealing.
	cooldownTime = 2 * time.Second
	// idleTime is how long idle brokers are measured.
	idleTime = 4 * time.Second
	// replicaPollInterval is how often a cluster is queried for a replica's last offset.
	replicaPollInterval = 20 * time.Millisecond
)

func (t *trial) idle(ctx context.Context) error {
	if !hasUsage {
		return nil
	}
	sys.Sleep(ctx, cooldownTime)
	before, err := t.usage()
	began := time.Now()
	if err != nil || !sys.Sleep(ctx, idleTime) {
		return errors.Join(err, ctx.Err())
	}
	after, err := t.usage()
	took := time.Since(began)
	t.record("idle", "% of a core", 100*float64(after.CPU-before.CPU)/float64(took))
	t.record("idle", "writes/s", float64(after.Writes-before.Writes)/took.Seconds())
	t.record("idle", "MiB", float64(after.Memory)/(1<<20))
	return err
}

func (t *trial) peakMemory(ctx context.Context) error {
	if !hasUsage {
		return nil
	}
	sys.Sleep(ctx, cooldownTime)
	u, err := t.usage()
	t.record("peak memory", "MiB", float64(u.PeakMemory)/(1<<20))
	return err
}

// publishAll publishes the events at the log's leader, and returns when it started.
func (t *trial) publishAll(ctx context.Context) (began time.Time, err error) {
	js, err := t.connectLeader(ctx, sourceRegion)
	if err != nil {
		return began, err
	}
	p, err := newProducer(js.Conn().ConnectedUrl(), trialStream, inFlight, nats.Secure(t.ClientTLS))
	if err != nil {
		return began, err
	}
	defer p.conn.Close()
	began = time.Now()
	return began, p.publishAll(ctx, t.events)
}

// catchUp publishes while replication is stopped, and then measures from when the replica was last seen empty.
func (t *trial) catchUp(ctx context.Context) error {
	sink, err := t.connect(ctx, t.nodesOf(sinkRegion)[0])
	if err == nil {
		err = t.system.replicate(ctx, false)
	}
	if err != nil {
		return err
	}
	err = t.measure("publishing, nothing replicated", func() (int, time.Duration, error) {
		began, err := t.publishAll(ctx)
		defer sys.Sleep(ctx, cooldownTime)
		return len(t.events), time.Since(began), err
	})
	if err != nil {
		return err
	}
	before := t.transferred()
	err = t.measure(catchingUp, func() (int, time.Duration, error) {
		resumed := make(chan error, 1)
		go func() { resumed <- t.system.replicate(ctx, true) }()
		empty, err := awaitStream(ctx, sink, trialStream, uint64(len(t.events)), replicaPollInterval)
		return len(t.events), time.Since(empty), errors.Join(err, <-resumed)
	})
	if err == nil && t.cfg.Network != nil {
		t.record(catchingUp, wireBytes, float64(t.transferred()-before)/float64(len(t.events)))
	}
	return err
}

// publishUntilReplicated publishes the events a second time, and measures until the replica has them too.
func (t *trial) publishUntilReplicated(ctx context.Context) error {
	sink, err := t.connect(ctx, t.nodesOf(sinkRegion)[0])
	if err != nil {
		return err
	}
	sys.Sleep(ctx, cooldownTime)
	return t.measure("publishing until replicated", func() (int, time.Duration, error) {
		began, err := t.publishAll(ctx)
		if err == nil {
			_, err = awaitStream(ctx, sink, trialStream, uint64(2*len(t.events)), replicaPollInterval)
		}
		return len(t.events), time.Since(began), err
	})
}
