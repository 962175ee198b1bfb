package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

const (
	publishPipelined  workload = "Pipelined publishing"
	publishWithIDs    workload = "Pipelined publishing with IDs"
	publishAtFollower workload = "Pipelined publishing through a follower"
	publishInParallel workload = "64 synchronous publishers"
	publishAlone      workload = "One synchronous publisher"

	synchronousPublishers = 64
	// failoverTimeout is how long a publisher waits for an acknowledgement while a leader is killed. It limits the precision.
	failoverTimeout = 100 * time.Millisecond
)

var (
	medianLatencyRow = row{label: string(publishAlone) + ", median latency, ms", decimals: 2}
	tailLatencyRow   = row{label: string(publishAlone) + ", 99th percentile, ms", decimals: 2}
	failoverRow      = row{label: "Publishing resumes after the leader is killed, s", decimals: 2}

	ordersPart = geo.CommitLog{Log: lab.Log, Queue: geo.SoleQueue, Origin: originRegion}.Stream()
)

// A syncedRegion is one region that syncs before each acknowledgement.
type syncedRegion struct {
	*deployment
	// clients has a client of each node.
	clients []*natsClient
	// ids counts the message IDs that have been used.
	ids atomic.Int64
}

// compareEngine compares this checkout with another geomq binary, whose log gets flush: sync.
func compareEngine(brokers int) func(context.Context, *session) error {
	return func(ctx context.Context, s *session) error {
		engine, err := buildEngineBroker(ctx, s)
		if err != nil {
			return err
		}
		binaries := []binary{engine}
		if !s.alone {
			binaries = append(binaries, binary{name: "geomq with `flush: sync`", role: peer, program: s.geomq})
		}
		var all []*syncedRegion
		for _, b := range binaries {
			r, err := startSyncedRegion(ctx, s, b, brokers)
			if err != nil {
				return err
			}
			all = append(all, r)
		}
		if err := alternate(ctx, s, all, (*syncedRegion).publishAndConsume); err != nil || brokers == 1 {
			return err
		}
		// These come last, because a restarted broker takes the leadership back at some later time.
		for _, r := range all {
			r.warmUp = 0
		}
		return alternate(ctx, s, all, (*syncedRegion).killLeader)
	}
}

func buildEngineBroker(ctx context.Context, s *session) (binary, error) {
	program := filepath.Join(s.dir, "geomq-engine")
	err := execute(exec.CommandContext(ctx, "go", "build", "-C", "../..", "-o", program, "./cmd/geomq"))
	return binary{name: "This checkout", role: subject, program: program}, err
}

func startSyncedRegion(ctx context.Context, s *session, b binary, brokers int) (*syncedRegion, error) {
	topology := lab.Topology{Regions: []geo.Region{originRegion}, Brokers: brokers}
	d, err := s.launch(ctx, b, lab.Options{Topology: topology, TLS: s.tls}, withSyncedLog)
	if err != nil {
		return nil, err
	}
	r := &syncedRegion{deployment: d}
	for _, node := range d.nodes {
		options := []nats.Option{nats.IgnoreDiscoveredServers()}
		if d.clientTLS != nil {
			options = append(options, nats.Secure(d.clientTLS))
		}
		client, err := s.connect(ctx, node.NATS, options...)
		if err != nil {
			return nil, err
		}
		r.clients = append(r.clients, client)
	}
	return r, nil
}

// awaitLeader returns the index of the leader once all copies are current, and the part's info.
func (r *syncedRegion) awaitLeader(ctx context.Context) (leader int, info *jetstream.StreamInfo, _ error) {
	err := retry(ctx, requestTimeout, func(ctx context.Context) error {
		for i, node := range r.nodes {
			if err := errors.Join(node.Ready(ctx), r.clients[i].Conn().FlushWithContext(ctx)); err != nil {
				return err
			}
		}
		stream, err := r.clients[0].Stream(ctx, ordersPart)
		if err != nil {
			return err
		}
		info = stream.CachedInfo()
		if len(r.nodes) == 1 {
			return nil
		}
		leader = slices.IndexFunc(r.nodes, func(node *lab.Node) bool { return node.Name == info.Cluster.Leader })
		if leader < 0 || slices.ContainsFunc(info.Cluster.Replicas, func(peer *jetstream.PeerInfo) bool { return !peer.Current }) {
			return errors.New("the log has no leader, or a copy lags")
		}
		return nil
	})
	return leader, info, err
}

func (r *syncedRegion) nextID() jetstream.PublishOpt {
	return jetstream.WithMsgID(fmt.Sprintf("%022d", r.ids.Add(1))) // as long as a NUID
}

func subjectAt(i int) string { return backlogSubjects[i%len(backlogSubjects)] }

func (r *syncedRegion) publishAndConsume(ctx context.Context, t turn) error {
	leader, before, err := r.awaitLeader(ctx)
	if err != nil {
		return err
	}
	client := r.clients[leader]
	follower := r.clients[(leader+1)%len(r.clients)]
	events := t.session.events
	var latencies []float64
	steps := []struct {
		workload
		messages int
		publish  func(bodies [][]byte) error
	}{
		{publishPipelined, events, func(bodies [][]byte) error { return client.publishAll(ctx, bodies, backlogSubjects...) }},
		{publishWithIDs, events, func(bodies [][]byte) error { return r.publishWithIDs(ctx, client, bodies) }},
		{publishAtFollower, events, func(bodies [][]byte) error { return follower.publishAll(ctx, bodies, backlogSubjects...) }},
		{publishInParallel, events / 5, func(bodies [][]byte) error {
			return inParallel(bodies, func(i int) error {
				_, err := client.Publish(ctx, subjectAt(i), bodies[i])
				return err
			})
		}},
		{publishAlone, events / 100, func(bodies [][]byte) (err error) {
			latencies, err = publishSequentially(ctx, client, bodies)
			return err
		}},
	}
	var published [][]byte
	for _, step := range steps {
		if step.workload == publishAtFollower && follower == client {
			continue
		}
		bodies := t.session.bodies[:step.messages]
		published = append(published, bodies...)
		if err := t.publishing(ctx, len(bodies), step.workload, func() error { return step.publish(bodies) }); err != nil {
			return err
		}
	}
	t.record(medianLatencyRow, median(latencies))
	t.record(tailLatencyRow, slices.Sorted(slices.Values(latencies))[len(latencies)*99/100])

	return r.verify(ctx, &t, client, before, published)
}

func (r *syncedRegion) publishWithIDs(ctx context.Context, client *natsClient, bodies [][]byte) error {
	block := jetstream.WithStallWait(time.Minute)
	for i, body := range bodies {
		if _, err := client.PublishAsync(subjectAt(i), body, block, r.nextID()); err != nil {
			return err
		}
	}
	return client.awaitAcks(ctx)
}

// inParallel calls publish for the index of each body, on synchronousPublishers goroutines.
func inParallel(bodies [][]byte, publish func(i int) error) error {
	errs := make([]error, synchronousPublishers)
	var publishers sync.WaitGroup
	for first := range synchronousPublishers {
		publishers.Go(func() {
			for i := first; i < len(bodies) && errs[first] == nil; i += synchronousPublishers {
				errs[first] = publish(i)
			}
		})
	}
	publishers.Wait()
	return errors.Join(errs...)
}

// publishSequentially returns the latencies in milliseconds.
func publishSequentially(ctx context.Context, client *natsClient, bodies [][]byte) (latencies []float64, _ error) {
	for i, body := range bodies {
		began := time.Now()
		if _, err := client.Publish(ctx, subjectAt(i), body); err != nil {
			return nil, err
		}
		latencies = append(latencies, time.Since(began).Seconds()*1000)
	}
	return latencies, nil
}

// verify checks that the part has gained exactly the published messages since an earlier info.
// It reads them with a durable consumer, and records that in measured unless that is nil.
func (r *syncedRegion) verify(ctx context.Context, measured *turn, client *natsClient, before *jetstream.StreamInfo, published [][]byte) error {
	r.messages += len(published)
	cfg := jetstream.ConsumerConfig{Durable: "reader", DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: before.State.LastSeq + 1}
	var consumer jetstream.Consumer
	err := retry(ctx, requestTimeout, func(ctx context.Context) (err error) {
		consumer, err = client.CreateConsumer(ctx, ordersPart, cfg)
		return err
	})
	if err != nil {
		return err
	}
	if stored := consumer.CachedInfo().NumPending; stored != uint64(len(published)) {
		return fmt.Errorf("%d messages were acknowledged, and %d are stored", len(published), stored)
	}
	b := newBacklog(published)
	work := func() (float64, error) {
		err := consumeAll(ctx, consumer, b)
		return perSecond(len(published)-1, time.Since(b.began)), err
	}
	if measured != nil {
		err = measured.throughput(ctx, len(published), work, consumeCallback)
	} else {
		_, err = work()
	}
	if err != nil {
		return err
	}
	err = lab.Within(ctx, "store the consumer's position", func(ctx context.Context) error { return checkPosition(ctx, consumer, 0) })
	if err != nil {
		return err
	}
	return client.DeleteConsumer(ctx, ordersPart, cfg.Durable)
}

// killLeader kills the leader amid synchronous publishers, which are connected to another broker and retry under their message IDs.
func (r *syncedRegion) killLeader(ctx context.Context, t turn) error {
	leader, before, err := r.awaitLeader(ctx)
	if err != nil {
		return err
	}
	client := r.clients[(leader+1)%len(r.clients)]
	bodies := t.session.bodies[:t.session.events/5]
	var pause time.Duration
	err = inParallel(bodies, func(i int) error {
		if i == len(bodies)/2 {
			killedAt := time.Now()
			r.nodes[leader].Kill()
			// Only a message that is sent from now on shows that there is a new leader.
			defer func() { pause = time.Since(killedAt) }()
		}
		return publishUntilAcknowledged(ctx, client, subjectAt(i), bodies[i], r.nextID())
	})
	if err != nil {
		return err
	}
	t.record(failoverRow, pause.Seconds())

	// The other two brokers must have every message.
	if err := r.verify(ctx, nil, client, before, bodies); err != nil {
		return err
	}
	if err := r.nodes[leader].Launch(); err != nil {
		return err
	}
	r.replace(leader, r.nodes[leader].Process)
	_, _, err = r.awaitLeader(ctx)
	return err
}

func publishUntilAcknowledged(ctx context.Context, client *natsClient, subject string, body []byte, id jetstream.PublishOpt) (err error) {
	sys.Poll(ctx, failoverTimeout/4, func() bool {
		attempt, cancel := context.WithTimeout(ctx, failoverTimeout)
		defer cancel()
		_, err = client.Publish(attempt, subject, body, id, jetstream.WithRetryAttempts(0))
		return err == nil
	})
	return err
}
