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
	if !q.Spread().Several() || q.manager.Role.HasStandbys() {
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
	return q.manager.route(*q.Current())
}

func (q *Queue) isGuarded() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.guarded || q.manager.Role.HasStandbys()
}

// route directs a log's messages to its current queues, unless one of them is not guarded yet.
func (m *Manager) route(log configs.Log) error {
	var away []geo.Queue
	spread, own := m.SpreadOf(log, m.Config.Region), false
	for _, q := range m.Node.Queues() {
		if !q.IsOrigin() || q.ID.Log != log.Name || q.Former() {
			continue
		}
		if !q.isGuarded() {
			return nil
		}
		own = true
		if q.State().DownBroker != "" {
			away = append(away, q.ID.Queue)
		}
	}
	now, _ := m.Known(log.Name, m.Config.Region)
	if !own || !m.known.route(log.Name, now.Number) {
		return nil
	}
	return m.Broker.Gate().Spread(log.Name, log.Topics, spread, away...)
}

// ResetRoutes records that producers are not routed to any log.
func (m *Manager) ResetRoutes() { m.known.resetRoutes() }

// QueueFor returns this region's CommitLog for a subject, or the first queue if any would do.
func (m *Manager) QueueFor(log geo.LogName, subject string) geo.CommitLog {
	id := geo.CommitLog{Log: log, Queue: geo.SoleQueue, Origin: m.Config.Region}
	if l, known := m.Configured.Named(log); known {
		id.Queue, _ = m.SpreadOf(l, m.Config.Region).Of(subject)
	}
	return id
}
