//go:build slow

package node_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
	"geomq/internal/testkit"
)

// drainedApp is an application with its own connection, whose region is drained.
type drainedApp struct {
	t    *testing.T
	name string
	nc   *nats.Conn
	js   nats.JetStreamContext
	// mu guards received, which counts the deliveries of each message.
	mu       sync.Mutex
	received map[int]int
}

// drainedAckWait exceeds the time that these applications take to acknowledge a message.
const drainedAckWait = 8 * time.Second

func (a *drainedApp) check(_ any, err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatalf("%s: %v", a.name, err)
	}
}

// record counts a delivery, and returns the number of different messages so far.
func (a *drainedApp) record(body []byte) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	n, _ := strconv.Atoi(string(body)) // the test publishes only numbers
	a.received[n]++
	return len(a.received)
}

func (a *drainedApp) count() (messages, repeats int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, deliveries := range a.received {
		repeats += deliveries - 1
	}
	return len(a.received), repeats
}

// consume pulls from a consumer of ORDERS, and acknowledges every nth message after a delay.
func (a *drainedApp) consume(policy jetstream.AckPolicy, nth int, delay time.Duration) {
	js, err := jetstream.New(a.nc)
	a.check(js, err)
	consumer, err := js.CreateConsumer(a.t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: a.name, AckPolicy: policy, AckWait: drainedAckWait})
	a.check(consumer, err)
	a.check(consumer.Consume(func(m jetstream.Msg) {
		if a.record(m.Data())%nth == 0 && policy != jetstream.AckNonePolicy {
			time.AfterFunc(delay, func() { _ = m.Ack() }) // a lost one causes a repeat
		}
	}))
}

// subscribe creates a push consumer of ORDERS, and acknowledges each message after a delay.
func (a *drainedApp) subscribe(delay time.Duration, options ...nats.SubOpt) {
	a.check(a.js.Subscribe("orders.>", func(m *nats.Msg) {
		a.record(m.Data)
		time.AfterFunc(delay, func() { _ = m.Ack() }) // a lost one causes a repeat
	}, append(options, nats.ManualAck(), nats.AckWait(drainedAckWait))...))
}

func (a *drainedApp) watch() {
	kv, err := a.js.KeyValue("conf")
	a.check(kv, err)
	a.check(kv.WatchAll())
}

func TestSlowDrainMovesWholeSessionsAndClosesOthers(t *testing.T) {
	t.Parallel()
	const slow, batch = 4 * time.Second, 10
	cases := map[string]struct {
		start           func(*drainedApp)
		consumes, moved bool
	}{
		"explicit": {func(a *drainedApp) { a.consume(jetstream.AckExplicitPolicy, 1, slow) }, true, true},
		"all":      {func(a *drainedApp) { a.consume(jetstream.AckAllPolicy, batch, time.Second) }, true, true},
		"none":     {func(a *drainedApp) { a.consume(jetstream.AckNonePolicy, 1, 0) }, true, true},
		"push": {func(a *drainedApp) {
			a.subscribe(slow, nats.Durable(a.name), nats.EnableFlowControl(), nats.IdleHeartbeat(time.Second))
		}, true, true},
		"ephemeral": {func(a *drainedApp) { a.subscribe(slow) }, true, true},
		"bucket":    {func(a *drainedApp) { a.check(a.js.KeyValue("conf")) }, false, true},
		"log":       {func(a *drainedApp) { a.check(a.js.StreamInfo("ORDERS")) }, false, true},
		"watcher-pull": {func(a *drainedApp) {
			a.watch()
			a.consume(jetstream.AckExplicitPolicy, 1, slow)
		}, true, false},
		"watcher-push": {func(a *drainedApp) {
			a.watch()
			a.subscribe(slow, nats.Durable(a.name), nats.AckAll())
		}, true, false},
		"local-stream": {func(a *drainedApp) { a.check(a.js.AddStream(&nats.StreamConfig{Name: "MINE"})) }, false, false},
		"local-bound": {func(a *drainedApp) {
			a.check(a.js.Subscribe("", func(m *nats.Msg) {
				time.AfterFunc(slow, func() { _ = m.Ack() }) // a lost one stays pending
			}, nats.Bind("JOBS", "bound"), nats.ManualAck()))
		}, false, false},
	}
	w := newDeployment(t, func(c *configs.Config) { c.Listen.Admin = testkit.FreePort(t) }, "us-east", "eu-west")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	w.bucket("conf", "us-east", "us-east", "eu-west")
	east, west := w.client("us-east"), w.client("eu-west")
	if _, err := east.CreateStream(t.Context(), jetstream.StreamConfig{Name: "JOBS"}); err != nil {
		t.Fatal(err)
	}
	bound, err := east.CreatePushConsumer(t.Context(), "JOBS", jetstream.ConsumerConfig{Durable: "bound", DeliverSubject: "bound"})
	if err != nil {
		t.Fatal(err)
	}
	address := w.startStandaloneGateway(t)
	var apps []*drainedApp
	for name, c := range cases {
		a := &drainedApp{t: t, name: name, nc: connectToEast(t, address), received: map[int]int{}}
		a.js, err = a.nc.JetStream()
		a.check(a.js, err)
		c.start(a)
		apps = append(apps, a)
	}

	published := 0
	publishBatches := func(ctx context.Context) {
		for ctx.Err() == nil || published%batch > 0 {
			published++
			_, err := west.Publish(t.Context(), "orders.x", fmt.Append(nil, published))
			if err == nil {
				_, err = east.Publish(t.Context(), "JOBS", nil)
			}
			if err != nil {
				t.Errorf("publish: %v", err)
				return
			}
			sys.Sleep(ctx, 50*time.Millisecond)
		}
	}
	awaitEach := func(condition func(*drainedApp) bool) {
		t.Helper()
		testkit.Await(t, startTimeout, func(context.Context) error {
			for _, a := range apps {
				if !condition(a) {
					return fmt.Errorf("%s, which is in %q, is not ready", a.name, a.nc.ConnectedDomain())
				}
			}
			return nil
		})
	}
	hasReceived := func(want int) func(*drainedApp) bool {
		return func(a *drainedApp) bool {
			messages, _ := a.count()
			return messages >= want || !cases[a.name].consumes
		}
	}
	publishing, stop := context.WithCancel(t.Context())
	var producer sync.WaitGroup
	defer producer.Wait()
	defer stop()
	producer.Go(func() { publishBatches(publishing) })
	awaitEach(hasReceived(10 * batch))
	if _, err := w.nodes["us-east"].Backend().DrainRegion(t.Context(), api.DrainRegionRequest{Region: "us-east"}, ignoreSteps); err != nil {
		t.Fatal(err)
	}
	awaitEach(func(a *drainedApp) bool { return a.nc.ConnectedDomain() == "eu-west" })
	stop()
	producer.Wait()
	awaitEach(hasReceived(published))
	time.Sleep(drainedAckWait) // for the redeliveries that must not happen

	for _, a := range apps {
		_, repeats := a.count()
		reconnects := a.nc.Stats().Reconnects
		if repeats > 0 || cases[a.name].moved != (reconnects == 0) {
			t.Errorf("%s: %d repeats and %d reconnects", a.name, repeats, reconnects)
		}
	}
	info, err := bound.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if info.NumAckPending > 0 {
		t.Errorf("the local stream lacks %d acknowledgements", info.NumAckPending)
	}
}

// connectToEast connects through a gateway that may still be starting. Like nats.js, the client discards what it publishes
// while it is disconnected.
func connectToEast(t *testing.T, gateway string) (nc *nats.Conn) {
	t.Helper()
	testkit.Await(t, startTimeout, func(context.Context) (err error) {
		nc, err = nats.Connect(gateway, nats.ReconnectBufSize(-1), nats.IgnoreDiscoveredServers(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		if err != nil {
			return err
		}
		if region := nc.ConnectedDomain(); region != "us-east" {
			nc.Close()
			return fmt.Errorf("the client is in %s", region)
		}
		return nil
	})
	t.Cleanup(nc.Close)
	return nc
}
