package queues

import (
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// startTimeout is how long a region's first start waits for all brokers before it places queues.
	startTimeout = 15 * time.Second
	// brokerPollInterval is the interval between checks of the brokers.
	brokerPollInterval = 500 * time.Millisecond
)

// pick chooses the broker for a CommitLog. A log's queues are spread evenly, and different logs start at different
// brokers.
func pick(brokers []string, id geo.CommitLog) string {
	h := fnv.New32a()
	h.Write([]byte(string(id.Log) + "@" + string(id.Origin)))
	return brokers[(uint64(h.Sum32())+uint64(max(id.Queue, 0)))%uint64(len(brokers))]
}

// BrokerFor returns the broker on which to create a log, or "" if the storage engine may choose.
func (m *Manager) BrokerFor(ctx context.Context, id geo.CommitLog) string {
	if log, _ := m.Configured.Named(id.Log); !m.Role.SharesStreams() || log.Mode != configs.ModeMultiMaster {
		return ""
	}
	for {
		reachable, err := m.Broker.Neighbours()
		if err == nil && (len(reachable) >= m.Config.Broker.Brokers || time.Since(m.Started) > startTimeout) {
			return pick(reachable, id)
		}
		if !sys.Sleep(ctx, brokerPollInterval/5) {
			return ""
		}
	}
}

// away describes the unreachable brokers that hold the only copy of a queue of g, or returns "". The other queues wait
// for them.
func (m *Manager) away(g logs.Generation) string {
	waiting := map[string][]string{} // streams by broker
	for _, id := range g.CommitLogs(m.Config.Region) {
		if q := m.Node.QueueOf(id); q != nil && q.State().DownBroker != "" {
			waiting[q.State().DownBroker] = append(waiting[q.State().DownBroker], id.Stream())
		}
	}
	var all []string
	for _, broker := range slices.Sorted(maps.Keys(waiting)) {
		all = append(all, fmt.Sprintf("broker %s, which has the only copy of %s, is unreachable: start it again", broker, strings.Join(waiting[broker], ", ")))
	}
	return strings.Join(all, "; ")
}

// WatchBrokers routes messages without a key around queues whose broker is unreachable, until ctx is cancelled.
func (m *Manager) WatchBrokers(ctx context.Context) {
	if !slices.ContainsFunc(m.Node.Queues(), func(q *Queue) bool { return q.Pinned }) {
		return
	}
	task := sys.Task{Name: "route messages around unreachable brokers"}
	for before := []string(nil); sys.Sleep(ctx, brokerPollInterval); {
		reachable, err := m.Broker.Neighbours()
		if err != nil {
			task.Report(ctx, err)
			before = nil
			continue
		}
		for _, q := range m.Node.Queues() {
			if q.Pinned {
				q.updateReachability(reachable)
			}
		}
		if slices.Equal(reachable, before) {
			continue
		}
		before = reachable
		var failed error
		for _, log := range m.Configured.All() {
			if err := m.route(log); err != nil {
				failed = fmt.Errorf("%s: %w", log.Name, err)
				before = nil
			}
		}
		task.Report(ctx, failed)
	}
}

// updateReachability records whether the queue's broker is reachable.
func (q *Queue) updateReachability(reachable []string) {
	q.Update(func(s *logs.State) {
		if slices.Contains(reachable, s.Home) {
			s.DownBroker = ""
		} else {
			s.DownBroker = s.Home
		}
	})
}

// TakeOver adopts a pinned queue that another broker opened. It marks the tail as safe.
func (q *Queue) TakeOver() error {
	if !q.Pinned {
		return nil
	}
	if safe, _ := q.DataDir.Marker.TailSafe(q.ID.Stream()); safe {
		return nil
	}
	return q.DataDir.Marker.Settle(q.ID.Stream())
}

// BrokerDown reports whether a queue that cannot be looked up is pinned to an unreachable broker, so that it cannot be
// written.
func (q *Queue) BrokerDown() bool {
	if !q.Pinned || q.manager.Broker.Keeps(q.ID) {
		return false
	}
	reachable, err := q.manager.Broker.Neighbours()
	return err == nil && len(reachable) < q.manager.Config.Broker.Brokers
}
