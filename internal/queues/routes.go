package queues

import (
	"context"

	"geomq/configs"
	"geomq/geo"
)

// A log with several queues has one gate for all of them, and a fence for each. All queues are fenced before the gate
// opens. Each queue then removes its fence when it is ready, independently of the others.

// Guard fences a queue that is not open yet, so that the gate can open. With an elected master, all queues were fenced
// when the node promised to follow the next master, and the gate opens with the first open queue.
func (q *Queue) Guard(ctx context.Context) error {
	if !q.Spread().Several() || q.manager.elects() {
		return nil
	}
	if _, err := q.Stored().Fence(ctx); err != nil {
		return err
	}
	return q.Admit()
}

// Admit marks the queue as open or fenced, and opens the log's gate if all its queues are.
func (q *Queue) Admit() error {
	q.mu.Lock()
	q.guarded = true
	q.mu.Unlock()
	return q.manager.route(q.Config)
}

func (q *Queue) isGuarded() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.guarded || q.manager.elects()
}

// route directs a log's messages to its current queues, unless one of them is not guarded yet.
func (k *Manager) route(log configs.Log) error {
	var away []geo.Queue
	spread, own := k.SpreadOf(log, k.Config.Region), false
	for _, q := range k.Node.Queues() {
		if !q.IsOrigin() || q.ID.Log != log.Name || q.Former() {
			continue
		}
		if !q.isGuarded() {
			return nil
		}
		if own = true; q.State().Away != "" {
			away = append(away, q.ID.Queue)
		}
	}
	now, _ := k.Known(log.Name, k.Config.Region)
	switch {
	case !own || !k.known.route(log.Name, now.Number):
		return nil
	case !spread.Several():
		return k.Broker.Admit(log.Topics)
	}
	return k.Broker.Spread(log.Name, log.Topics, spread, away...)
}

// Shut records that producers are not routed to any log.
func (k *Manager) Shut() { k.known.shut() }

// QueueFor returns this region's CommitLog for a subject, or the first queue if any would do.
func (k *Manager) QueueFor(log geo.LogName, subject string) geo.CommitLog {
	id := geo.CommitLog{Log: log, Queue: geo.SoleQueue, Origin: k.Config.Region}
	if l, known := k.Configured.Named(log); known {
		id.Queue, _ = k.SpreadOf(l, k.Config.Region).Of(subject)
	}
	return id
}
