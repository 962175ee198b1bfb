package drill

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
)

const (
	// deliveryTimeout is how long a consumer's probe waits for one message before it publishes another.
	deliveryTimeout = 5 * time.Second
	// consumerLifetime makes the deployment delete the consumer of a drill that was killed.
	consumerLifetime = 2 * time.Minute
)

// gatewayClient is an application that knows only one gateway, and has only its credentials as settings.
type gatewayClient struct {
	address  string
	home     geo.Region // the region to which the gateway first connected it
	conn     *nats.Conn
	js       jetstream.JetStream
	replicas *replicas
	probers  []*prober
}

// addGateway adds a producer for each log of the gateway's region, and a consumer of one log.
func (p *Probes) addGateway(address string) error {
	_, options, err := p.access.Brokers(p.plan.region)
	if err != nil {
		return err
	}
	// The default handler prints to standard error. The probes report the consequences of these errors.
	quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
	conn, err := nats.Connect("nats://"+address, append(slices.Clone(options), quiet)...)
	if err != nil {
		return err
	}
	p.closers = append(p.closers, conn.Close)
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	g := &gatewayClient{address: address, home: geo.Region(conn.ConnectedDomain()), conn: conn, js: js, replicas: p.replicas}
	logs := p.plan.logsOf(g.home)
	if !slices.Contains(p.plan.regions, g.home) {
		return fmt.Errorf("it leads to the server %s, which is in no region of this deployment", conn.ConnectedServerName())
	}
	for _, l := range logs {
		g.add(ClientProducer, l, string(l.name), func(ctx context.Context, id string) error { return g.publish(ctx, l, id) })
	}
	if at := slices.IndexFunc(logs, func(l log) bool { return l.stored }); at >= 0 && p.plan.consumers {
		c := &consumer{gateway: g, log: logs[at], name: "drill-" + uuid.NewString()[:8]}
		p.closers = append(p.closers, c.close)
		g.add(ClientConsumer, c.log, SkipConsumers, c.attempt)
	}
	p.gateways = append(p.gateways, g)
	p.probers = append(p.probers, g.probers...)
	return nil
}

func (g *gatewayClient) add(client string, l log, skip string, attempt func(context.Context, string) error) {
	g.probers = append(g.probers, &prober{path: Path{Client: client, Gateway: g.address, Target: string(l.name)}, skip: skip, attempt: attempt})
}

// publish sends a probe with the default timeout and retries.
func (g *gatewayClient) publish(ctx context.Context, l log, id string) error {
	ack, err := g.js.PublishMsg(ctx, &nats.Msg{Subject: l.subject, Header: l.header(id), Data: []byte(probeBody)})
	switch {
	case rejectedByLog(err):
		return nil
	case err != nil:
		return g.explain(l, err)
	}
	g.replicas.acknowledged(id, l, ack.Stream, g.home)
	return nil
}

// explain adds the region in which a request for l has failed.
func (g *gatewayClient) explain(l log, err error) error {
	region := geo.Region(g.conn.ConnectedDomain())
	switch {
	case region == "":
		return fmt.Errorf("%w while the client was disconnected", err)
	case !slices.Contains(l.regions, region):
		return fmt.Errorf("the client is connected to %s, which does not hold %s", region, l.name)
	}
	return fmt.Errorf("%w in %s", err, region)
}

func (g *gatewayClient) atHome() bool { return geo.Region(g.conn.ConnectedDomain()) == g.home }

// checkBypass fails the gateway's paths if the client has learned the address of a broker. It picks the address for a
// reconnect at random, so a drill in which it happened to pick the gateway proves nothing.
func (g *gatewayClient) checkBypass(brokers []string) {
	for _, url := range g.conn.DiscoveredServers() {
		_, address, _ := strings.Cut(url, "://")
		if !slices.Contains(brokers, address) {
			continue
		}
		for _, prober := range g.probers {
			prober.fail("it has learned the broker address %s, and can reconnect there instead of failing over; set broker.no_advertise: true", address)
		}
		return
	}
}

// consumer is a durable pull consumer. Its probes succeed when they are delivered.
type consumer struct {
	gateway  *gatewayClient
	log      log
	name     string
	attempts int
	running  jetstream.ConsumeContext // nil until the consumer has been created

	waiting sync.Map // message ID → chan struct{}, which is closed at the delivery
}

// attempt publishes a message and waits for its delivery. Each attempt has its own message, because a message that was
// in flight when the connection closed is not redelivered before the ack wait, although later ones are delivered.
func (c *consumer) attempt(ctx context.Context, id string) error {
	if c.running == nil {
		if err := c.start(ctx); err != nil {
			return err
		}
	}
	c.attempts++
	id = fmt.Sprintf("%s-%d", id, c.attempts)
	delivered := make(chan struct{})
	c.waiting.Store(id, delivered)
	defer c.waiting.Delete(id)
	if err := c.gateway.publish(ctx, c.log, id); err != nil {
		return err
	}
	select {
	case <-delivered:
		return nil
	case <-time.After(deliveryTimeout):
		return c.gateway.explain(c.log, errUndelivered)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *consumer) start(ctx context.Context) error {
	cfg := jetstream.ConsumerConfig{Durable: c.name, FilterSubject: c.log.subject, DeliverPolicy: jetstream.DeliverNewPolicy, InactiveThreshold: consumerLifetime}
	durable, err := c.gateway.js.CreateOrUpdateConsumer(ctx, string(c.log.name), cfg)
	if err != nil {
		return fmt.Errorf("create the consumer %s: %w", c.name, err)
	}
	running, err := durable.Consume(func(m jetstream.Msg) {
		_ = m.Ack() // otherwise the message is redelivered
		if delivered, ok := c.waiting.LoadAndDelete(m.Headers().Get(entry.MessageID)); ok {
			close(delivered.(chan struct{}))
		}
	})
	if err != nil {
		return err
	}
	c.running = running
	return nil
}

func (c *consumer) close() {
	if c.running == nil {
		return
	}
	c.running.Stop()
	_ = c.gateway.js.DeleteConsumer(context.Background(), string(c.log.name), c.name) // otherwise it expires
}
