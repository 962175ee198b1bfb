//go:build slow

package node_test

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/broadcast"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// logCapture collects the output of a logger.
type logCapture struct {
	mu   sync.Mutex
	text []byte
}

func (c *logCapture) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.text = append(c.text, p...)
	return len(p), nil
}

func (c *logCapture) await(t *testing.T, pattern string) {
	t.Helper()
	testkit.Await(t, 30*time.Second, func(context.Context) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !regexp.MustCompile(pattern).Match(c.text) {
			return fmt.Errorf("no log line matches %s", pattern)
		}
		return nil
	})
}

func TestSlowBroadcastSkipsTheBacklog(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withBroadcast, "us-east", "eu-west")
	var logged logCapture
	w.logger = slog.New(slog.NewTextHandler(&logged, nil))
	w.stop("eu-west")
	w.start("eu-west")
	w.await("eu-west")
	east, s := w.client("us-east"), subscribe(t, "a subscriber", "", w.client("eu-west"))
	s.awaitBroadcast(east)
	err := w.nodes["eu-west"].WithLinkPaused(t.Context(), orders, func() error {
		publishDistinct(t, east, "old", 5000)
		time.Sleep(broadcast.MaxAge + time.Second)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	s.expect(publishDistinct(t, east, "new", 10)...)
	logged.await(t, `too old to broadcast.* skipped=5000 `)
	s.expect(publishDistinct(t, east, "later", 10)...)
}

func TestSlowBroadcastFollowsReloadsAndQueueChanges(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	east, west := w.client("us-east"), w.client("eu-west")
	near, far := subscribe(t, "a subscriber in us-east", "", east), subscribe(t, "a subscriber in eu-west", "", west)
	near.expect(publishDistinct(t, east, "off", 10)...)
	w.holds("eu-west", orders.Stream(), 10)
	w.reload(withBroadcast, "us-east", "eu-west")
	for i, op := range []api.QueuesRequest{{Queues: 4}, {Queues: 1}, {Queues: 2, KeyHeader: "Key"}} {
		op.Log, op.Region = "ORDERS", "us-east"
		if _, err := w.nodes["us-east"].Backend().Queues(t.Context(), op, ignoreSteps); err != nil {
			t.Fatal(err)
		}
		far.awaitBroadcast(east)
		want := slices.Concat(publishDistinct(t, east, fmt.Sprint("east", i, "-"), 20), publishDistinct(t, west, fmt.Sprint("west", i, "-"), 20))
		near.expect(want...)
		far.expect(want...)
		expectStored(t, east, "us-east", uint64(30+20*i))
		expectStored(t, west, "eu-west", uint64(20+20*i))
	}
	w.reload(func(c *configs.Config) { c.Logs[0].Broadcast = false }, "eu-west")
	round := 0
	must.WaitFor(t, startTimeout, "the reload to stop the broadcast", func() bool {
		round++
		near.expect(publishDistinct(t, east, fmt.Sprint("off-again", round, "-"), 10)...)
		return len(far.drain(0)) == 0
	})
}

func TestSlowBroadcastInAClusterIsAtMostOnce(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "users.yaml")
	writeBroadcastUsers(t, file, "read: [ORDERS], publish: [orders.>]")
	w, brokers := newCluster(t, withBroadcast, func(c *configs.Config) { c.UsersFile, c.Gossip.Key = file, "MDEyMzQ1Njc4OWFiY2RlZg==" })
	shop := func(at geo.Region) jetstream.JetStream {
		return dial(t, w.nodes[at].NATS(), nats.UserInfo("shop", "secret"))
	}
	west := w.client("eu-west")
	var subscribers []*subscriber
	var members []jetstream.JetStream
	for _, name := range brokers {
		subscribers = append(subscribers, subscribe(t, string(name), "", w.client(name)), subscribe(t, "a team at "+string(name), "", shop(name)))
		members = append(members, w.client(name))
	}
	subscribers = append(subscribers, subscribe(t, "a queue group", "workers", members...))
	steady := func(label string) {
		for _, s := range subscribers {
			s.awaitBroadcast(west)
			s.awaitBroadcast(members[0])
		}
		want := slices.Concat(publishDistinct(t, west, label+"-west", 100), publishDistinct(t, members[0], label+"-east", 50),
			publishDistinct(t, shop(brokers[1]), label+"-shop", 50))
		for _, s := range subscribers {
			s.expect(want...)
		}
	}
	steady("before")

	replica, published := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"}, 0
	for round := range 6 {
		if err := w.nodes[brokers[round%len(brokers)]].Broker().TakeLead(t.Context(), replica); err != nil {
			t.Log(err) // it may be the leader already
		}
		for i := range 300 {
			published += len(publishDistinct(t, west, fmt.Sprint("during", round, "-", i, "-"), 1))
			time.Sleep(10 * time.Millisecond)
		}
	}
	for _, s := range subscribers {
		seen := map[string]bool{}
		for _, m := range s.drain(1) {
			if seen[string(m.Data)] {
				t.Fatalf("%s received %s twice", s.name, m.Data)
			}
			seen[string(m.Data)] = true
		}
		t.Logf("%s received %d of %d messages during leader changes", s.name, len(seen), published)
	}
	steady("after")
	expectStored(t, members[0], "us-east", 200)
}

func TestSlowBroadcastMovesToTheNewMaster(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t, withBroadcast)
	master, slave := w.master()
	west := w.client("eu-west-1")
	atMaster, atSlave := subscribe(t, "the master", "", w.client(master)), subscribe(t, "the slave", "", w.client(slave))
	atMaster.awaitBroadcast(west)
	atMaster.expect(publishDistinct(t, west, "before", 20)...)
	atSlave.expect()
	w.stop(master)
	atSlave.awaitBroadcast(west)
	atSlave.expect(publishDistinct(t, west, "after", 20)...)
	expectStored(t, w.client(slave), "us-east", 0)
}

// BenchmarkBroadcast measures the rate at which events are published in one region and replicated to another.
func BenchmarkBroadcast(b *testing.B) {
	for _, c := range []struct {
		name        string
		on          bool
		subscribers int
	}{{"off", false, 0}, {"no-subscriber", true, 0}, {"one-subscriber", true, 1}} {
		b.Run(c.name, func(b *testing.B) {
			const n = 200_000
			events := testkit.Events(b, n)
			w := newDeployment(b, func(cfg *configs.Config) { cfg.Logs[0].Broadcast = c.on }, "us-east", "eu-west")
			w.holds("eu-west", orders.Stream(), 0)
			var received atomic.Int64
			for range c.subscribers {
				nc := w.client("eu-west").Conn()
				if _, err := nc.Subscribe("orders.>", func(*nats.Msg) { received.Add(1) }); err != nil || nc.Flush() != nil {
					b.Fatal(err)
				}
			}
			js, began, cpu := w.client("us-east"), time.Now(), processCPUTime(b)
			for i, e := range events {
				if _, err := js.PublishAsync("orders.created."+fmt.Sprint(i%500), e.Body); err != nil {
					b.Fatal(err)
				}
				if i%2000 == 0 {
					<-js.PublishAsyncComplete()
				}
			}
			w.holds("eu-west", orders.Stream(), n)
			b.ReportMetric(n/time.Since(began).Seconds(), "events/s")
			for deadline := time.Now().Add(broadcast.MaxAge); received.Load() < int64(n*c.subscribers) && time.Now().Before(deadline); {
				time.Sleep(10 * time.Millisecond)
			}
			b.ReportMetric(float64((processCPUTime(b)-cpu).Nanoseconds())/n, "cpu-ns/event")
			b.ReportMetric(float64(received.Load()), "received")
		})
	}
}
