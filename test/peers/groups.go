package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

const (
	clusterSize = 3
	groupQueues = 4
	// sampleSeconds is the duration of a measurement of CPU time.
	sampleSeconds = 15
)

func compareGroups(ctx context.Context, s *session) error {
	return inOwnDeployments(ctx, s, s.streamBinaries(), func(ctx context.Context, owner *session, b binary, round int) error {
		server, err := startStreamServer(ctx, owner, b, clusterSize, withKeyedQueues)
		if err != nil {
			return err
		}
		return newGroupLoad(s, server, round, 1, s.groups).run(ctx)
	})
}

// inOwnDeployments calls play for each system and round. The servers that it starts in owner end with that turn.
func inOwnDeployments(ctx context.Context, s *session, all []binary, play func(ctx context.Context, owner *session, b binary, round int) error) error {
	for _, b := range all {
		s.results.addColumn(b.name, b.role)
	}
	for round := range s.rounds {
		for i := range all {
			b := all[(i+round)%len(all)]
			owner := &session{options: s.options, progress: io.Discard}
			err := owner.run(ctx, comparison{run: func(ctx context.Context, owner *session) error { return play(ctx, owner, b, round+1) }})
			if err != nil {
				return fmt.Errorf("%s, round %d: %w", b.name, round+1, err)
			}
		}
	}
	return nil
}

func withKeyedQueues(c *configs.Config) error {
	c.Logs[0].Queues = groupQueues
	c.Logs[0].Key.Token = 3
	return nil
}

// A groupLoad is one turn with groups that are spread over logs.
type groupLoad struct {
	turn
	client       *natsClient
	cluster      *servers
	logs, groups int

	publishers sync.WaitGroup
	published  int

	mu      sync.Mutex      // guards the fields below
	pending map[string]bool // IDs of the messages that no member has received yet
	failure error           // of the first publish that was given up
}

func newGroupLoad(s *session, server streamServer, round, logs, groups int) *groupLoad {
	return &groupLoad{
		turn: turn{session: s, system: server.system, round: round}, client: server.client, pending: map[string]bool{},
		cluster: &servers{processes: server.processes[:clusterSize]}, logs: logs, groups: groups,
	}
}

func (l *groupLoad) topic(group int) string { return fmt.Sprint(topicPrefix(group%l.logs), group) }

func (l *groupLoad) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer l.publishers.Wait()
	defer cancel()
	if err := l.recordDuration(ctx, "Creating the groups", l.create); err != nil {
		return err
	}
	if err := l.measureIdle(ctx); err != nil {
		return err
	}
	if err := l.recordCPU(ctx, "One message per second and group", l.publishSteadily); err != nil {
		return err
	}
	l.cluster.processes[clusterSize-1].Kill()
	if err := l.recordDuration(ctx, "Recovery from a killed broker", l.reachAll); err != nil || l.system.role == peer {
		return err
	}
	for _, process := range l.cluster.processes {
		process.Kill()
	}
	return l.recordDuration(ctx, "Recovery from a killed region", l.reachAll)
}

func (l *groupLoad) create(ctx context.Context) error {
	for group := range l.groups {
		config := jetstream.ConsumerConfig{Durable: fmt.Sprint("group", group), FilterSubject: l.topic(group) + ".*"}
		err := retry(ctx, requestTimeout, func(ctx context.Context) error {
			consumer, err := l.client.CreateOrUpdateConsumer(ctx, logName(group%l.logs), config)
			if err == nil {
				_, err = consumer.Consume(l.receive) // it ends with the connection
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", config.Durable, err)
		}
	}
	return nil
}

func (l *groupLoad) receive(m jetstream.Msg) {
	_ = m.Ack() // otherwise it is redelivered
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.pending, m.Headers().Get(jetstream.MsgIDHeader))
}

func (l *groupLoad) measureIdle(ctx context.Context) error {
	if err := l.reachAll(ctx); err != nil {
		return err
	}
	if err := l.recordIdleCPU(ctx); err != nil {
		return err
	}
	l.record(row{label: "Idle, memory, MiB"}, float64(l.cluster.memory())/(1<<20))
	ofConsumers, err := filepath.Glob(filepath.Join(l.system.dirs[0], "jetstream", "*", "_js_", "C-*"))
	l.record(row{label: "Raft groups per consumer group"}, float64(len(ofConsumers))/float64(l.groups))
	return err
}

func (l *groupLoad) recordIdleCPU(ctx context.Context) error {
	sys.Sleep(ctx, l.session.rest)
	return l.recordCPU(ctx, "Idle", func(ctx context.Context) error {
		sys.Sleep(ctx, sampleSeconds*time.Second)
		return ctx.Err()
	})
}

// publishSteadily spreads each second's messages evenly.
func (l *groupLoad) publishSteadily(ctx context.Context) error {
	groups := l.groups
	began := time.Now()
	for i := range sampleSeconds * groups {
		due := began.Add(time.Duration(i) * time.Second / time.Duration(groups))
		sys.Sleep(ctx, time.Until(due))
		l.publish(ctx, i%groups, i)
	}
	return l.awaitDeliveries(ctx)
}

// reachAll sends every group several messages, and waits until it has received them.
func (l *groupLoad) reachAll(ctx context.Context) error {
	for group := range l.groups {
		for key := range groupQueues {
			l.publish(ctx, group, key)
		}
	}
	return l.awaitDeliveries(ctx)
}

// publish sends a message in the background, and retries until it is acknowledged.
func (l *groupLoad) publish(ctx context.Context, group, key int) {
	l.published++
	id := fmt.Sprint(l.published)
	body := l.session.bodies[l.published%len(l.session.bodies)]
	l.mu.Lock()
	l.pending[id] = true
	l.mu.Unlock()
	l.publishers.Go(func() {
		err := retry(ctx, time.Second, func(ctx context.Context) error {
			_, err := l.client.Publish(ctx, fmt.Sprint(l.topic(group), ".", key), body, jetstream.WithMsgID(id))
			return err
		})
		l.mu.Lock()
		defer l.mu.Unlock()
		l.failure = cmp.Or(l.failure, err)
	})
}

func (l *groupLoad) awaitDeliveries(ctx context.Context) error {
	l.publishers.Wait()
	if l.failure != nil {
		return l.failure
	}
	return lab.Until(ctx, turnTimeout, func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if len(l.pending) > 0 {
			return fmt.Errorf("%d acknowledged messages were not received", len(l.pending))
		}
		return nil
	})
}

// recordCPU records the share of a core that the cluster uses during work.
func (l *groupLoad) recordCPU(ctx context.Context, name string, work func(context.Context) error) error {
	return l.withProfiles(name, func() error {
		began := time.Now()
		before, beforeErr := l.cluster.cpuTime()
		workErr := work(ctx)
		after, afterErr := l.cluster.cpuTime()
		if err := cmp.Or(beforeErr, workErr, afterErr); err != nil {
			return err
		}
		l.record(row{label: name + ", CPU time, % of a core"}, 100*float64(after-before)/float64(time.Since(began)))
		return nil
	})
}
