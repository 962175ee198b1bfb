package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

const (
	// catchUpThreshold is the number of bytes towards the replica at which the clock of a catch-up starts. It exceeds a
	// handshake, so the time to resume a link does not count. The replica's first growth would be too late, because
	// MirrorMaker can fetch most of a backlog before it writes anything.
	catchUpThreshold = 16 << 10
	pollInterval     = 20 * time.Millisecond

	ordersSubject = "orders.created"
	originStream  = lab.Log + "@" + string(originRegion)
)

// A regionPair is a system that replicates from one region to another.
type regionPair interface {
	base() *system
	network() *wan
	// publish sends the session's first count events, and waits for their acknowledgements.
	publish(ctx context.Context, count int) error
	// producers returns the ways to publish that are measured until replicated.
	producers(plain, withIDs workload) []producer
	// originCount and replicaCount return the number of stored messages.
	originCount(ctx context.Context) (int, error)
	replicaCount(ctx context.Context) (int, error)
	// suspend stops replication until resume.
	suspend(ctx context.Context) error
	resume(ctx context.Context) error
}

// A producer publishes like regionPair.publish. Its results are recorded under each of its workloads.
type producer struct {
	publish   func(ctx context.Context, count int) error
	workloads []workload
}

func compareReplication(ctx context.Context, s *session) error {
	var all []regionPair
	for _, b := range s.binaries() {
		pair, err := startGeomqPair(ctx, s, b)
		if err != nil {
			return err
		}
		all = append(all, pair)
	}
	if !s.alone {
		pairs, err := startKafka(ctx, s)
		if err != nil {
			return err
		}
		all = append(all, pairs...)
	}
	return alternate(ctx, s, all, replicate)
}

func replicate(pair regionPair, ctx context.Context, t turn) error {
	for _, route := range []path{wanPath, loopbackPath} {
		pair.network().setPath(route)
		plain := workload("Publishing until replicated, " + route.name)
		withIDs := plain + ", with `client.ProduceAsync`"
		for _, p := range pair.producers(plain, withIDs) {
			if err := untilReplicated(ctx, t, pair, p); err != nil {
				return err
			}
		}
		catchingUp := workload("Catching up, " + route.name)
		if err := catchUp(ctx, t, pair, catchingUp); err != nil {
			return err
		}
	}
	return nil
}

func untilReplicated(ctx context.Context, t turn, pair regionPair, p producer) error {
	count := t.session.events
	before, err := pair.originCount(ctx)
	if err != nil {
		return err
	}
	work := func() (float64, error) {
		began := time.Now()
		if err := p.publish(ctx, count); err != nil {
			return 0, err
		}
		err := awaitReplica(ctx, pair, before+count)
		return perSecond(count, time.Since(began)), err
	}
	if err := t.throughput(ctx, count, work, p.workloads...); err != nil {
		return err
	}
	return checkCounts(ctx, pair, before+count)
}

func catchUp(ctx context.Context, t turn, pair regionPair, w workload) error {
	count := t.session.events
	before, err := buildBacklog(ctx, t, pair, count)
	if err != nil {
		return err
	}
	var bytes int
	work := func() (float64, error) {
		pair.network().resetCount()
		// A command that resumes a link may return long after the link has started.
		resumed := make(chan error, 1)
		go func() { resumed <- pair.resume(ctx) }()
		err := awaitReplica(ctx, pair, before+count)
		ended := time.Now()
		var began time.Time
		bytes, began = pair.network().count()
		if err == nil && began.IsZero() {
			err = fmt.Errorf("only %d bytes have passed the simulated network", bytes)
		}
		return perSecond(count, ended.Sub(began)), errors.Join(err, <-resumed)
	}
	if err := t.throughput(ctx, count, work, w); err != nil {
		return err
	}
	t.record(row{label: string(w) + ", bytes per message"}, float64(bytes)/float64(count))
	return checkCounts(ctx, pair, before+count)
}

// buildBacklog suspends replication and publishes. It returns the number of earlier messages.
func buildBacklog(ctx context.Context, t turn, pair regionPair, count int) (before int, err error) {
	before, err = pair.originCount(ctx)
	if err != nil {
		return 0, err
	}
	if err := pair.suspend(ctx); err != nil {
		return 0, err
	}
	if err := pair.publish(ctx, count); err != nil {
		return 0, err
	}
	if err := t.settle(ctx); err != nil {
		return 0, err
	}
	replicated, err := pair.replicaCount(ctx)
	if err == nil && replicated != before {
		err = fmt.Errorf("%d messages were replicated while replication was suspended", replicated-before)
	}
	return before, err
}

func awaitReplica(ctx context.Context, pair regionPair, want int) error {
	for {
		got, err := pair.replicaCount(ctx)
		if err != nil || got >= want {
			return err
		}
		if !sys.Sleep(ctx, pollInterval) {
			return fmt.Errorf("the replica has %d of %d messages: %w", got, want, ctx.Err())
		}
	}
}

// checkCounts fails if a region has lost or duplicated a message.
func checkCounts(ctx context.Context, pair regionPair, want int) error {
	atOrigin, err := pair.originCount(ctx)
	if err != nil {
		return err
	}
	atReplica, err := pair.replicaCount(ctx)
	if err != nil {
		return err
	}
	if atOrigin != want || atReplica != want {
		return fmt.Errorf("the origin has %d messages and the replica %d, but %d were published", atOrigin, atReplica, want)
	}
	return nil
}

// A geomqPair is two regions with default settings. Only the links from the origin's region pass the simulated network.
type geomqPair struct {
	*deployment
	wan             *wan
	bodies          [][]byte
	origin, replica *natsClient
	producer        *client.Producer
}

func startGeomqPair(ctx context.Context, s *session, b binary) (_ *geomqPair, err error) {
	g := &geomqPair{bodies: s.bodies}
	g.deployment, err = s.deploy(ctx, b, lab.Topology{Regions: []geo.Region{originRegion, replicaRegion}}, func(c *configs.Config) (err error) {
		if c.Region == replicaRegion { // it is configured second
			c.Link.Via = map[geo.Region]string{originRegion: g.wan.address()}
			return nil
		}
		g.wan, err = listenWAN(c.Listen.NATS)
		if err == nil {
			s.onClose(g.wan.close)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if g.origin, err = s.connect(ctx, g.nodes[0].NATS); err != nil {
		return nil, err
	}
	if g.replica, err = s.connect(ctx, g.nodes[1].NATS); err != nil {
		return nil, err
	}
	if g.producer, err = client.NewProducer(ctx, client.ProducerConfig{URL: "nats://" + g.nodes[0].NATS}); err != nil {
		return nil, err
	}
	s.onClose(g.producer.Close)
	return g, nil
}

func (g *geomqPair) network() *wan { return g.wan }

func (g *geomqPair) producers(plain, withIDs workload) []producer {
	return []producer{{g.publish, []workload{plain}}, {g.produce, []workload{withIDs}}}
}

func (g *geomqPair) publish(ctx context.Context, count int) error {
	g.messages += count
	return g.origin.publishAll(ctx, g.bodies[:count], ordersSubject)
}

// produce is like publish with package client, which gives each message an ID.
func (g *geomqPair) produce(ctx context.Context, count int) error {
	g.messages += count
	for _, body := range g.bodies[:count] {
		if err := g.producer.ProduceAsync(ctx, client.Message{Subject: ordersSubject, Body: body}, nil); err != nil {
			return err
		}
	}
	return g.producer.Flush(ctx)
}

func (g *geomqPair) originCount(ctx context.Context) (int, error) {
	return g.origin.stored(ctx, originStream)
}

func (g *geomqPair) replicaCount(ctx context.Context) (int, error) {
	return g.replica.stored(ctx, originStream)
}

const linkName = string(originRegion + ":" + replicaRegion)

func (g *geomqPair) suspend(ctx context.Context) error {
	if err := g.command(ctx, "link", "pause", linkName, "--anyway", "--yes"); err != nil {
		return err
	}
	return g.awaitIdle(ctx)
}

func (g *geomqPair) resume(ctx context.Context) error {
	return g.command(ctx, "link", "resume", linkName, "--yes")
}
