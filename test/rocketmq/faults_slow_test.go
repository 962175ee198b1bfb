//go:build slow

package rocketmq

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sort"
	"strconv"
	"sync"
	"testing"
	"time"

	rmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

const (
	// outage exceeds the 30 s for which clients cache a route, so they use a route without the region.
	outage   = 33 * time.Second
	maxPause = 10 * time.Second
	// routeDelay is how long consumers may need to receive the messages of a region that has returned.
	routeDelay = 35 * time.Second
)

func TestSlowKilledRegionLosesNothing(t *testing.T) {
	runFault(t, func(n *lab.Node) { n.Kill() }, func(n *lab.Node) { must.NoError(t, n.Launch()) })
}

func TestSlowStalledRegionLosesNothing(t *testing.T) {
	runFault(t, func(n *lab.Node) { n.Pause() }, func(n *lab.Node) { n.Resume() })
}

func TestSlowDrainedRegionLosesNothing(t *testing.T) {
	do := func(n *lab.Node, op api.Operation) {
		adminClient, err := apiclient.NewClient(n.Admin)
		must.NoError(t, err)
		defer adminClient.Close()
		testkit.Await(t, timeout, func(ctx context.Context) error {
			_, err := adminClient.Do(ctx, op, func(api.Step) {})
			return err
		})
	}
	runFault(t,
		func(n *lab.Node) { do(n, api.DrainRegionRequest{Region: n.Config.Region}) },
		func(n *lab.Node) { do(n, api.FailbackRequest{Region: n.Config.Region}) })
}

// A workload is one producer and one group on a topic.
type workload struct {
	topic    string
	producer rmq.Producer
	inbox    *inbox

	// run owns these until it returns.
	acked    map[string]time.Time // by body
	brokers  map[string]string    // by body
	failures []error
}

// run sends ascending numbers, one at a time, until ctx is cancelled.
func (w *workload) run(ctx context.Context, random *rand.Rand) {
	w.acked, w.brokers = map[string]time.Time{}, map[string]string{}
	for i, tick := 0, time.Tick(5*time.Millisecond); ctx.Err() == nil; i++ {
		body := strconv.Itoa(i)
		m := message(w.topic, body).WithShardingKey(fmt.Sprint("key", random.IntN(48)))
		if result, err := trySend(context.Background(), w.producer, m); err != nil {
			w.failures = append(w.failures, fmt.Errorf("at %s: %w", time.Now().Format(time.StampMilli), err))
		} else {
			w.acked[body], w.brokers[body] = time.Now(), result.MessageQueue.BrokerName
		}
		<-tick
	}
}

// check waits until every acknowledged message was delivered, and checks the longest pause in consumption.
func (w *workload) check(t *testing.T) {
	first := map[string]time.Time{}
	testkit.Await(t, timeout, func(context.Context) error {
		for _, m := range w.inbox.all() {
			if _, ok := first[string(m.Body)]; !ok {
				first[string(m.Body)] = m.at
			}
		}
		var missing []string
		for body := range w.acked {
			if _, ok := first[body]; !ok {
				missing = append(missing, body)
			}
		}
		if len(missing) > 0 {
			return fmt.Errorf("I14: %s: %d acknowledged messages were not delivered, such as %s, acknowledged at %s", w.topic, len(missing), missing[0], w.acked[missing[0]])
		}
		return nil
	})
	// A pause is a time without deliveries during which a newly acknowledged message waited. A blocked producer
	// therefore causes none.
	all := w.inbox.all()
	var pause, latency time.Duration
	var waiting string // the message that waited during the longest pause
	for body, acked := range w.acked {
		if !first[body].After(acked) {
			continue
		}
		latency = max(latency, first[body].Sub(acked))
		next := sort.Search(len(all), func(i int) bool { return all[i].at.After(acked) })
		if waited := all[next].at.Sub(acked); waited > pause {
			pause, waiting = waited, body
		}
	}
	t.Logf("%s: %d acknowledged, %d failed sends, %d redeliveries, longest pause %s, highest latency %s",
		w.topic, len(w.acked), len(w.failures), len(all)-len(first), pause.Round(time.Millisecond), latency.Round(time.Millisecond))
	if pause > maxPause {
		t.Errorf("%s: consumption did not resume within %s after %s had acknowledged message %s at %s",
			w.topic, maxPause, w.brokers[waiting], waiting, w.acked[waiting].Format(time.StampMilli))
	}
}

// runFault takes a random region out of service under load, and brings it back.
func runFault(t *testing.T, fail, restore func(*lab.Node)) {
	seed := testkit.Seed(t)
	d := deploy(t, lab.Options{Topology: threeRegions, Configure: func(c *configs.Config) { c.Failover.HomeAfter = 2 * time.Second }})
	unpinned := &workload{topic: "unpinned", producer: d.producer(t), inbox: d.consume(t, "G", "unpinned")}
	keyed := &workload{
		topic:    "keyed",
		producer: d.producer(t, producer.WithQueueSelector(producer.NewHashQueueSelector())),
		inbox:    d.consume(t, "G", "keyed", consumer.WithConsumerOrder(true)),
	}
	ctx, cancel := context.WithCancel(t.Context())
	var producers sync.WaitGroup
	stop := func() { cancel(); producers.Wait() }
	defer stop()
	for i, w := range []*workload{unpinned, keyed} {
		producers.Go(func() { w.run(ctx, rand.New(rand.NewPCG(seed, uint64(i)))) })
		testkit.Await(t, timeout, func(context.Context) error {
			if n := len(w.inbox.all()); n < 200 {
				return fmt.Errorf("%s: received %d messages", w.topic, n)
			}
			return nil
		})
	}

	victim := d.Nodes[seed%uint64(len(d.Nodes))]
	t.Logf("%s fails at %s", victim.Name, time.Now().Format(time.StampMilli))
	fail(victim)
	time.Sleep(outage)
	restore(victim)
	must.NoError(t, victim.AwaitReady(t.Context()))
	// If the load ended earlier, with a message to the victim, the wait for that message would look like a pause of all queues.
	time.Sleep(routeDelay)
	stop()

	if len(unpinned.failures) > 0 {
		t.Errorf("%d unpinned sends failed, the first %v", len(unpinned.failures), unpinned.failures[0])
	}
	unpinned.check(t)
	keyed.check(t)
	checkOrder(t, keyed.inbox.all(), func(body string) string { return keyed.brokers[body] })
}
