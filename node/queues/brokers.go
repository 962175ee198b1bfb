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
	"geomq/geo/sleep"
	"geomq/node/logs"
)

const (
	// startPatience is how long the first start of a region waits for all its brokers
	// before it says which of them keeps which queue.
	startPatience = 15 * time.Second
	// brokersPause is how often the brokers are looked at.
	brokersPause = 500 * time.Millisecond
)

// pick has one of the brokers keep a CommitLog, so that the queues of a log are
// spread evenly, and those of several logs don't begin at the same broker.
func pick(brokers []string, id geo.CommitLog) string {
	h := fnv.New32a()
	h.Write([]byte(string(id.Log) + "@" + string(id.Origin)))
	return brokers[(uint64(h.Sum32())+uint64(max(id.Queue, 0)))%uint64(len(brokers))]
}

// BrokerFor is the broker that is to keep a log that has yet to be created; empty where
// the server may choose.
func (k *Keeper) BrokerFor(ctx context.Context, id geo.CommitLog) string {
	if log, _ := k.LogNamed(id.Log); !k.Config.Broker.Clustered() || log.Mode != configs.ModeMultiMaster {
		return ""
	}
	for {
		near, err := k.Broker.Neighbours()
		if err == nil && (len(near) >= k.Config.Broker.Brokers || time.Since(k.Started) > startPatience) {
			return pick(near, id)
		}
		if !sleep.For(ctx, brokersPause/5) {
			return ""
		}
	}
}

// away says which brokers that alone keep queues of a generation are away, or nothing.
// Its other queues wait for them.
func (k *Keeper) away(g logs.Generation) string {
	waiting := map[string][]string{} // streams by broker
	for _, id := range g.CommitLogs(k.Config.Region) {
		if q := k.Node.QueueOf(id); q != nil && q.Now().Away != "" {
			waiting[q.Now().Away] = append(waiting[q.Now().Away], id.Stream())
		}
	}
	var all []string
	for _, broker := range slices.Sorted(maps.Keys(waiting)) {
		all = append(all, fmt.Sprintf("broker %s is away, which alone keeps %s: start it again", broker, strings.Join(waiting[broker], ", ")))
	}
	return strings.Join(all, "; ")
}

// WatchBrokers has messages without a key pass by queues whose broker is away, until
// ctx ends.
func (k *Keeper) WatchBrokers(ctx context.Context) {
	if !slices.ContainsFunc(k.Node.Queues(), func(q *Queue) bool { return q.Pinned }) {
		return
	}
	for before := []string(nil); sleep.For(ctx, brokersPause); {
		near, err := k.Broker.Neighbours()
		if err != nil {
			continue
		}
		for _, q := range k.Node.Queues() {
			if q.Pinned {
				q.lookFor(near)
			}
		}
		if slices.Equal(near, before) {
			continue
		}
		before = near
		for _, log := range k.Logs() {
			if err := k.route(log); err != nil {
				k.Log.Error("could not lead messages past the queues of a broker that is away", "log", log.Name, "error", err)
				before = nil
			}
		}
	}
}

// lookFor finds out whether the broker that keeps the queue is there.
func (q *Queue) lookFor(near []string) {
	q.Change(func(s *logs.State) {
		if s.Away = s.Home; slices.Contains(near, s.Home) {
			s.Away = ""
		}
	})
}

// TakeOver makes a queue that another broker has opened this one's: the cluster is told
// where it is, and its end is as safe here as it was there.
func (q *Queue) TakeOver(ctx context.Context) error {
	if !q.Pinned {
		return nil
	}
	if err := q.Stored().Show(ctx); err != nil {
		return err
	}
	if safe, _ := q.Folder.Mark.TailSafe(q.ID.Stream()); safe {
		return nil
	}
	return q.Folder.Mark.Settle(q.ID.Stream())
}

// BrokerAway tells whether a queue that can't be asked for waits for a broker that is
// away, so that nobody can write it.
func (q *Queue) BrokerAway() bool {
	if !q.Pinned || q.keeper.Broker.Keeps(q.ID) {
		return false
	}
	near, err := q.keeper.Broker.Neighbours()
	return err == nil && len(near) < q.keeper.Config.Broker.Brokers
}
