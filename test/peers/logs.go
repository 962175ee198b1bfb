package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/tool/lab"
)

// origins is the number of geomq's regions.
const origins = 3

func logName(log int) string {
	if log == 0 {
		return lab.Log
	}
	return fmt.Sprint(lab.Log, log)
}

func topicPrefix(log int) string { return strings.ToLower(logName(log)) + "." }

func compareLogs(ctx context.Context, s *session) error {
	return inOwnDeployments(ctx, s, s.streamBinaries(), func(ctx context.Context, owner *session, b binary, round int) error {
		began := time.Now()
		server, err := startStreamServer(ctx, owner, b, clusterSize, s.withLogs)
		if err != nil {
			return err
		}
		load := logLoad{newGroupLoad(s, server, round, s.logs, s.logs), server.nodes}
		if b.role == peer {
			err = load.createStreams(ctx)
		}
		if err != nil {
			return err
		}
		load.record(row{label: "First start, s", decimals: 1}, time.Since(began).Seconds())
		if err := load.fill(ctx, owner); err != nil {
			return err
		}
		return load.run(ctx)
	})
}

func (o options) withLogs(c *configs.Config) error {
	log := c.Logs[0]
	log.Queues = o.queues
	if o.queues > 1 {
		log.Key.Token = 3
	}
	c.Logs = nil
	for i := range o.logs {
		log.Name = geo.LogName(logName(i))
		log.Topics = []geo.Topic{geo.Topic(topicPrefix(i) + ">")}
		c.Logs = append(c.Logs, log)
	}
	return nil
}

// A logLoad is one turn of compareLogs.
type logLoad struct {
	*groupLoad
	nodes []*lab.Node // none for plain NATS
}

func (l logLoad) parts() int { return l.logs * l.session.queues * origins }

// createStreams gives plain NATS a stream for each of geomq's parts. The first exists already.
func (l logLoad) createStreams(ctx context.Context) error {
	for i := 1; i < l.parts(); i++ {
		err := retry(ctx, requestTimeout, func(ctx context.Context) error {
			_, err := l.client.CreateStream(ctx, jetstream.StreamConfig{Name: logName(i), Subjects: []string{topicPrefix(i) + ">"}, Replicas: clusterSize})
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// fill stores the same number of events in each part, on average.
func (l logLoad) fill(ctx context.Context, owner *session) error {
	if l.system.role == peer {
		return l.fillAt(ctx, l.client, l.parts(), 1)
	}
	for _, node := range l.nodes[clusterSize-1:] {
		client, err := owner.connect(ctx, node.NATS)
		if err != nil {
			return err
		}
		if err := l.fillAt(ctx, client, l.logs, l.session.queues); err != nil {
			return err
		}
		client.Conn().Close()
	}
	return nil
}

func (l logLoad) fillAt(ctx context.Context, client *natsClient, streams, queues int) error {
	const keys = 64
	for stream := range streams {
		var subjects []string
		for key := range keys {
			subjects = append(subjects, fmt.Sprint(topicPrefix(stream), "history.", key))
		}
		for range queues {
			err := retry(ctx, 2*requestTimeout, func(ctx context.Context) error { // a leader may be moved meanwhile
				client.publishErr.Store(nil)
				return client.publishAll(ctx, l.session.bodies[:l.session.history], subjects...)
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (l logLoad) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer l.publishers.Wait()
	defer cancel()
	if err := l.create(ctx); err != nil {
		return err
	}
	if err := l.measureIdle(ctx); err != nil {
		return err
	}
	l.cluster.processes[clusterSize-1].Kill()
	if err := l.recordDuration(ctx, "Recovery from a killed broker", l.reachAll); err != nil || l.system.role == peer {
		return err
	}
	var stopping sync.WaitGroup
	for _, process := range l.cluster.processes {
		stopping.Go(process.Interrupt)
	}
	stopping.Wait()
	return l.recordDuration(ctx, "Restart of all three brokers", l.restart)
}

func (l logLoad) restart(ctx context.Context) error {
	for _, node := range l.nodes[:clusterSize] {
		if err := node.Launch(); err != nil {
			return err
		}
	}
	for _, node := range l.nodes[:clusterSize] {
		if err := node.AwaitReady(ctx); err != nil {
			return err
		}
	}
	return l.reachAll(ctx)
}
