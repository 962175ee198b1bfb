package rocketmq

import (
	"context"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"
)

const (
	queues  = 4
	timeout = 45 * time.Second
)

var (
	oneRegion    = lab.Topology{Regions: []geo.Region{"us-east"}}
	threeRegions = lab.Topology{Regions: []geo.Region{"us-east", "eu-west", "ap-south"}}
)

func TestMain(m *testing.M) {
	if os.Getenv("ROCKETMQ_GO_LOG_LEVEL") == "" {
		rlog.SetLogLevel("fatal")
	}
	// Broadcast consumers store their offsets in this directory, or else in the home directory. The client reads the
	// variable during package initialization, so it affects only tests that call isolate.
	dir, err := parallel.TempDir()
	if err == nil {
		err = os.Setenv("rocketmq.client.localOffsetStoreDir", dir)
	}
	if err != nil {
		log.Fatal(err)
	}
	parallel.Run(m, parallel.All)
}

// isolate is parallel.Isolate with a child process that does not build geomq again.
func isolate(t *testing.T) (done bool) {
	t.Helper()
	must.NoError(t, os.Setenv("GEOMQ_BINARY", testkit.Binary(t)))
	return parallel.Isolate(t)
}

// A deployment is a set of nodes with RocketMQ listeners. The log RMQ stores all RocketMQ topics except orders.
type deployment struct {
	*lab.Deployment
	nameServers []string
}

// launch starts the nodes, which run until the test ends.
func launch(t testing.TB, o lab.Options) *deployment {
	t.Helper()
	d, configure := new(deployment), o.Configure
	o.Program = testkit.Binary(t)
	o.Configure = func(c *configs.Config) {
		c.Listen.RocketMQ = testkit.FreePort(t)
		d.nameServers = append(d.nameServers, c.Listen.RocketMQ)
		c.Logs = append(c.Logs, configs.Log{Name: "RMQ", Topics: []geo.Topic{"rmq.>"}, Queues: queues, Key: configs.Key{Token: 4}, Later: 24 * time.Hour})
		if configure != nil {
			configure(c)
		}
	}
	var err error
	d.Deployment, err = lab.NewDeployment(o)
	must.NoError(t, err)
	t.Cleanup(func() {
		for _, n := range d.Nodes {
			if t.Failed() && n.Process != nil {
				t.Logf("output of %s:\n%s", n.Name, n.ShortOutput())
			}
		}
		must.NoError(t, d.Close())
	})
	if err := d.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return d
}

// deploy launches the nodes and waits until every region accepts messages.
func deploy(t testing.TB, o lab.Options) *deployment {
	t.Helper()
	d := launch(t, o)
	// A client asks any one name server, and caches the route for 30 s. So all of them must know all regions first.
	for _, nameServer := range d.nameServers {
		testkit.Await(t, lab.Timeout, func(ctx context.Context) error { return d.checkRoute(ctx, t, nameServer, o.Regions) })
	}
	return d
}

// checkRoute returns an error unless a new producer that uses the name server reaches all regions.
func (d *deployment) checkRoute(ctx context.Context, t testing.TB, nameServer string, regions []geo.Region) error {
	p := d.producer(t, producer.WithNsResolver(primitive.NewPassthroughResolver([]string{nameServer})))
	defer p.Shutdown()
	var brokers []string
	for range queues * len(regions) {
		result, err := trySend(ctx, p, message("probe", "probe"))
		if err != nil {
			return err
		}
		brokers = append(brokers, result.MessageQueue.BrokerName)
	}
	for _, region := range regions {
		if !slices.Contains(brokers, string(region)) {
			return fmt.Errorf("%s is not among the brokers %v", region, brokers)
		}
	}
	return nil
}

// run runs the cases in parallel on the deployment. Each gets its name as its topic.
func (d *deployment) run(t *testing.T, cases map[string]func(t *testing.T, d *deployment, topic string)) {
	for name, test := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, d, name)
		})
	}
}

var instances atomic.Int64

// instance returns a new client instance name. Clients with the same name would share connections and routes.
func instance() string { return fmt.Sprint(os.Getpid(), "-", instances.Add(1)) }

func (d *deployment) resolver() primitive.NsResolver {
	return primitive.NewPassthroughResolver(slices.Clone(d.nameServers))
}

func (d *deployment) producerOptions(more ...producer.Option) []producer.Option {
	return append([]producer.Option{producer.WithNsResolver(d.resolver()), producer.WithInstanceName(instance()), producer.WithGroupName("shop")}, more...)
}

func (d *deployment) consumerOptions(group string, more ...consumer.Option) []consumer.Option {
	return append([]consumer.Option{
		consumer.WithNsResolver(d.resolver()), consumer.WithInstance(instance()), consumer.WithGroupName(group),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
	}, more...)
}

type service interface {
	Start() error
	Shutdown() error
}

// start runs a client until the test ends.
func start(t testing.TB, client service) {
	t.Helper()
	must.NoError(t, client.Start())
	t.Cleanup(func() { _ = client.Shutdown() }) // it may have been shut down already
}

func (d *deployment) producer(t testing.TB, options ...producer.Option) rmq.Producer {
	t.Helper()
	p, err := rmq.NewProducer(d.producerOptions(options...)...)
	must.NoError(t, err)
	start(t, p)
	return p
}

func (d *deployment) jetStream(t testing.TB) jetstream.JetStream {
	t.Helper()
	nc, err := testkit.Connect(d.Nodes[0].NATS)
	must.NoError(t, err)
	t.Cleanup(nc.Close)
	js, err := testkit.JetStream(nc)
	must.NoError(t, err)
	return js
}

// awaitGroup waits until the first node reports the group with the given lag.
func (d *deployment) awaitGroup(t testing.TB, name string, lag uint64) (group api.Group) {
	t.Helper()
	adminClient, err := apiclient.NewClient(d.Nodes[0].Admin)
	must.NoError(t, err)
	defer adminClient.Close()
	testkit.Await(t, timeout, func(ctx context.Context) error {
		groups, err := adminClient.Groups(ctx)
		i := slices.IndexFunc(groups, func(g api.Group) bool { return g.Name == name && len(g.Parts) > 0 })
		if i < 0 {
			return fmt.Errorf("no group %s (error: %v)", name, err)
		}
		group = groups[i]
		var left uint64
		for _, part := range group.Parts {
			if left += part.Left; part.LeftUnknown != "" {
				return fmt.Errorf("the lag of %s is unknown: %s", name, part.LeftUnknown)
			}
		}
		if left != lag {
			return fmt.Errorf("%s has a lag of %d, want %d", name, left, lag)
		}
		return nil
	})
	return group
}

func message(topic, body string) *primitive.Message { return primitive.NewMessage(topic, []byte(body)) }

// numbers returns the bodies from, …, to-1.
func numbers(from, to int) (bodies []string) {
	for i := from; i < to; i++ {
		bodies = append(bodies, strconv.Itoa(i))
	}
	return bodies
}

// trySend sends synchronously. The client reports some refusals only in the result's status.
func trySend(ctx context.Context, p rmq.Producer, batch ...*primitive.Message) (*primitive.SendResult, error) {
	result, err := p.SendSync(ctx, batch...)
	if err == nil && result.Status != primitive.SendOK {
		err = fmt.Errorf("send status %d", result.Status)
	}
	return result, err
}

func send(t testing.TB, p rmq.Producer, batch ...*primitive.Message) *primitive.SendResult {
	t.Helper()
	result, err := trySend(t.Context(), p, batch...)
	must.NoError(t, err)
	return result
}

func sendEach(t testing.TB, p rmq.Producer, topic string, bodies ...string) {
	t.Helper()
	for _, body := range bodies {
		send(t, p, message(topic, body))
	}
}

// A handler processes a message, and returns the result for the broker.
type handler func(context.Context, *primitive.MessageExt) consumer.ConsumeResult

var everything = consumer.MessageSelector{Type: consumer.TAG, Expression: "*"}

// push starts a push consumer.
func (d *deployment) push(t testing.TB, group, topic string, filter consumer.MessageSelector, handle handler, options ...consumer.Option) rmq.PushConsumer {
	t.Helper()
	c, err := rmq.NewPushConsumer(d.consumerOptions(group, options...)...)
	must.NoError(t, err)
	must.NoError(t, c.Subscribe(topic, filter, func(ctx context.Context, batch ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		return handle(ctx, batch[0]), nil // the default batch size is 1
	}))
	start(t, c)
	return c
}

// consume starts a push consumer that accepts every message.
func (d *deployment) consume(t testing.TB, group, topic string, options ...consumer.Option) *inbox {
	t.Helper()
	in := new(inbox)
	d.push(t, group, topic, everything, in.accept, options...)
	return in
}

type delivery struct {
	*primitive.MessageExt
	at time.Time
}

// An inbox records deliveries in their order.
type inbox struct {
	mu         sync.Mutex
	deliveries []delivery
}

func (in *inbox) accept(_ context.Context, m *primitive.MessageExt) consumer.ConsumeResult {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.deliveries = append(in.deliveries, delivery{m, time.Now()})
	return consumer.ConsumeSuccess
}

func (in *inbox) all() []delivery {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clip(in.deliveries)
}

// expect waits for as many deliveries as there are bodies, and checks that they have these bodies in any order.
func (in *inbox) expect(t testing.TB, bodies ...string) (all []delivery) {
	t.Helper()
	testkit.Await(t, timeout, func(context.Context) error {
		if all = in.all(); len(all) < len(bodies) {
			return fmt.Errorf("received %d of %d messages", len(all), len(bodies))
		}
		return nil
	})
	var got []string
	for _, m := range all {
		got = append(got, string(m.Body))
	}
	slices.Sort(got)
	if want := slices.Sorted(slices.Values(bodies)); !slices.Equal(got, want) {
		t.Fatalf("received %.40q, want %.40q", got, want)
	}
	return all
}

// checkOrder checks that the first deliveries of each sharding key and origin have ascending numbers as bodies.
// origin returns the broker that acknowledged a body, or "" to ignore it.
func checkOrder(t testing.TB, all []delivery, origin func(body string) string) {
	t.Helper()
	seen, last := map[string]bool{}, map[[2]string]int{}
	for _, m := range all {
		if seen[string(m.Body)] || origin(string(m.Body)) == "" {
			continue
		}
		seen[string(m.Body)] = true
		n, err := strconv.Atoi(string(m.Body))
		must.NoError(t, err)
		key := [2]string{m.GetShardingKey(), origin(string(m.Body))}
		if n < last[key] {
			t.Fatalf("I13: message %d of key and origin %v was first delivered after message %d", n, key, last[key])
		}
		last[key] = n
	}
}
