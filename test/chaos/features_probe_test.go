package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/client"
	"geomq/internal/tool/lab"

	"geomq/internal/testkit/must"
)

// pendingWork is unfinished work of one region that at least one other region has a copy of. It must complete whatever
// happens to that region (I15).
type pendingWork struct {
	origin, healthy      *featureClient
	delayed, transaction *scheduledMessage
	transactionAck       client.Ack
	job, task            *groupJob
}

// createPendingWork creates pending work in a region. The delayed message is due after the given time.
func (w *featureWorkload) createPendingWork(region string, delay time.Duration) (*pendingWork, error) {
	ctx, cancel := context.WithTimeout(w.ctx, must.Bound(resumeTimeout))
	defer cancel()
	i := slices.IndexFunc(w.clients, func(c *featureClient) bool { return c.Name == region })
	p := &pendingWork{
		origin: w.clients[i], healthy: w.clients[(i+1+w.random(len(w.clients)-1))%len(w.clients)],
		transaction: &scheduledMessage{id: w.newID("probe"), committed: true},
		job:         w.addJob("probe", w.newID("key")),
		task:        w.addJob(taskJob, ""),
	}
	w.locked(func() { w.held[p.job.id], w.held[p.task.id], w.held[p.transaction.id] = true, true, true })
	// The roaming producer may still be in another region after an earlier fault.
	local := *p.origin
	local.roaming = local.pinned
	jobAck, jobErr := w.publishJob(ctx, &local, p.job)
	taskAck, taskErr := w.publishJob(ctx, &local, p.task)
	transactionAck, transactionErr := w.schedule(ctx, &local, p.transaction)
	p.transactionAck = transactionAck
	p.delayed = &scheduledMessage{id: w.newID("probe"), due: time.Now().Add(delay).Truncate(time.Millisecond)}
	delayedAck, delayedErr := w.schedule(ctx, &local, p.delayed)
	err := errors.Join(jobErr, taskErr, transactionErr, delayedErr)
	if err == nil {
		err = local.pinned.ConfirmAll(ctx, []client.Ack{jobAck, taskAck, transactionAck, delayedAck}, 1)
	}
	if err != nil {
		w.release(p)
		return nil, fmt.Errorf("I15: %s is healthy, but did not accept and replicate messages within %s: %w", region, resumeTimeout, err)
	}
	return p, nil
}

func (w *featureWorkload) release(p *pendingWork) {
	w.locked(func() {
		delete(w.held, p.job.id)
		delete(w.held, p.task.id)
		delete(w.held, p.transaction.id)
	})
}

// probeWork waits until the pending work has completed and new work is accepted, and records how long each part took.
// The faults have begun. A bucket is writable only while its home is healthy.
func (w *featureWorkload) probeWork(p *pendingWork, faults string, bucketWritable bool) {
	w.release(p)
	now, region := time.Now(), p.origin.Name
	var probes sync.WaitGroup
	defer probes.Wait()
	run := func(work string, start time.Time, attempt func(context.Context) error) {
		probes.Go(func() { w.probe(work, faults, start, attempt) })
	}
	happened := func(at *time.Time) (err error) {
		w.locked(func() {
			if at.IsZero() {
				err = errors.New("still pending")
			}
		})
		return err
	}
	// A message that was delivered just before the fault may exist only in the failed region.
	if p.delayed.due.After(now) {
		run(fmt.Sprintf("the delivery of delayed message %s of %s", p.delayed.id, region), p.delayed.due,
			func(context.Context) error { return happened(&p.delayed.delivered) })
	}
	run(fmt.Sprintf("the commit of transaction %s of %s", p.transaction.id, region), now,
		func(ctx context.Context) error { return w.commit(ctx, p.healthy, p.transaction, p.transactionAck) })
	run(fmt.Sprintf("the processing of message %s of %s by group %s", p.job.id, region, orderedGroup), now,
		func(context.Context) error { return happened(&p.job.processed) })
	run(fmt.Sprintf("the processing of message %s of %s by group %s", p.task.id, region, plainGroup), now,
		func(context.Context) error { return happened(&p.task.processed) })
	run("a publish by a client of "+region, now, func(ctx context.Context) error {
		_, err := w.publishJob(ctx, p.origin, w.addJob(goodJob, ""))
		return err
	})
	if bucketWritable {
		probes.Go(func() { w.probeBucket(p.healthy, faults) })
	}
}

func (w *featureWorkload) probeBucket(c *featureClient, faults string) {
	w.probe("a put in "+c.Name, faults, time.Now(), func(context.Context) error { return w.sendWrite(c, &bucketWrite{key: currentKey()}) })
}

// probeRegionAccepts checks that a healthy region stores messages itself. Clients that fail over would hide a closed log.
func (w *featureWorkload) probeRegionAccepts(c *featureClient) {
	for _, options := range []client.DeliveryOptions{{}, {After: maxDelay}} {
		id := w.newID("scrap")
		w.probe("a publish in "+c.Name, "no fault", time.Now(), func(ctx context.Context) error {
			_, err := c.pinned.Produce(ctx, messageWithID("shop.scrap."+id, id, options))
			return err
		})
	}
}

// probe repeats an attempt until it succeeds or resumeTimeout has passed since start.
func (w *featureWorkload) probe(work, faults string, start time.Time, attempt func(context.Context) error) {
	err := lab.Until(w.ctx, time.Until(start.Add(must.Bound(resumeTimeout))), attempt)
	w.locked(func() {
		w.history.probes = append(w.history.probes, probe{work: work, faults: faults, start: start, end: time.Now(), err: errors.Unwrap(err)})
	})
}
