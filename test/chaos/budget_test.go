//go:build slow && memory

package chaos

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

var (
	backlogMessages = flag.Int("memory.backlog", 10_000, "the number of 1 MB messages in a catch-up")
	slowConsumers   = flag.Int("memory.consumers", 500, "the number of slow consumers")
	heapProfiles    = flag.String("memory.profiles", "", "a directory for the heap profiles of nodes that exceed their budget")
)

const (
	memoryBudget = 512 << 20
	largeMessage = 1_000_000
	// budgetTopic is a subject of the log, and of the RocketMQ topic "large".
	budgetTopic = "rmq.large.tag.0"
)

// budgetLab is a deployment whose nodes have memoryBudget. The region us-east has the brokers under test.
type budgetLab struct {
	*Regions
	t        *testing.T
	brokers  []*site
	rocketMQ []string
}

// withBudget runs a test with one broker and with three, and then checks the peak memory of all nodes.
func withBudget(t *testing.T, regions []string, test func(*budgetLab)) {
	t.Setenv("GOGC", "") // tests set GOGC, which disables geomq's own GC tuning
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint("brokers=", brokers), func(t *testing.T) {
			l := &budgetLab{t: t}
			l.Regions = StartRegions(t, Options{Regions: regions, Brokers: map[string]int{"us-east": brokers}, ProxyAll: true, Configure: l.configure})
			l.brokers = l.sites[:brokers]
			test(l)
			l.checkMemory()
			for _, s := range l.sites {
				t.Logf("%s: peak of %d MiB", s.Name, l.peak(s)>>20)
			}
		})
	}
}

func (l *budgetLab) configure(c *configs.Config) {
	storeOnDisk(l.t, c, c.Node)
	c.Memory.Limit = memoryBudget
	c.Logs[0].Topics = append(c.Logs[0].Topics[:1:1], "rmq.>")
	c.Listen.RocketMQ = testkit.FreePort(l.t)
	l.rocketMQ = append(l.rocketMQ, c.Listen.RocketMQ)
}

func (l *budgetLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.checkMemory()
		l.t.Fatal(err)
	}
}

func (l *budgetLab) peak(s *site) uint64 {
	usage, err := s.process.Usage()
	if err != nil {
		l.t.Fatalf("%s: %v", s.Name, err)
	}
	return usage.PeakMemory
}

// checkMemory stops the test if a running node has exceeded its budget.
func (l *budgetLab) checkMemory() {
	for _, s := range l.sites {
		if !s.up || l.peak(s) <= memoryBudget {
			continue
		}
		if *heapProfiles != "" {
			l.t.Log("heap profile:", os.WriteFile(filepath.Join(*heapProfiles, s.Name+".heap"), l.get(s, "/debug/pprof/heap"), 0o600))
		}
		l.t.Fatalf("%s has used %d MiB, with a budget of %d MiB", s.Name, l.peak(s)>>20, memoryBudget>>20)
	}
}

func (l *budgetLab) get(s *site, path string) []byte {
	body, err := lab.Get(l.t.Context(), http.DefaultClient, s.Admin+path)
	if err != nil {
		l.t.Fatal(err)
	}
	return body
}

// await waits for a condition, and checks the memory meanwhile.
func (l *budgetLab) await(what string, timeout time.Duration, condition func() error) {
	l.t.Helper()
	began := time.Now()
	testkit.Await(l.t, timeout, func(context.Context) error {
		l.checkMemory()
		return condition()
	})
	l.t.Logf("%s: %v", what, time.Since(began).Round(100*time.Millisecond))
}

// connect opens a connection that does not reconnect, so that a test notices if the broker closes it.
func (l *budgetLab) connect(s *site, options ...nats.Option) jetstream.JetStream {
	nc, err := testkit.Connect(s.NATS, append(options, nats.NoReconnect())...)
	l.must(err)
	l.t.Cleanup(nc.Close)
	js, err := testkit.JetStream(nc)
	l.must(err)
	return js
}

// flood publishes large messages, which begin with their numbers, from several producers. Each has 128 in flight, and does
// not retry.
func (l *budgetLab) flood(at []*site, subject string, producers, messages int) {
	const inFlight = 128
	results := make(chan error, producers)
	for p := range producers {
		js := l.connect(at[p%len(at)])
		go func() {
			body := make([]byte, largeMessage)
			rand.Read(body)
			var acks []jetstream.PubAckFuture
			var err error
			for n := p; err == nil && (n < messages || len(acks) > 0); {
				if n < messages && len(acks) < inFlight {
					binary.BigEndian.PutUint32(body, uint32(n))
					var ack jetstream.PubAckFuture
					ack, err = js.PublishAsync(subject, body, jetstream.WithRetryAttempts(0))
					acks = append(acks, ack)
					n += producers
					continue
				}
				select {
				case <-acks[0].Ok():
				case err = <-acks[0].Err():
				}
				acks = acks[1:]
			}
			results <- err
		}()
	}
	l.await("published", 10*time.Minute, func() error { return atLeast("finished producers", len(results), producers) })
	for range producers {
		l.must(<-results)
	}
}

func atLeast(what string, have, want int) error {
	if have < want {
		return fmt.Errorf("%d %s, want %d", have, what, want)
	}
	return nil
}

// numberSet has the numbers of the messages that a consumer has received.
type numberSet struct {
	mu      sync.Mutex
	numbers map[uint32]bool
}

func newNumberSet() *numberSet { return &numberSet{numbers: map[uint32]bool{}} }

func (s *numberSet) add(body []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.numbers[binary.BigEndian.Uint32(body)] = true
}

func (s *numberSet) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.numbers)
}

// readAll expects a new group in us-east to receive that many distinct messages.
func (l *budgetLab) readAll(messages int) {
	got := newNumberSet()
	l.group(Log)(0, &slowPath{}, got)()
	l.await("read", 10*time.Minute, func() error { return atLeast("messages", got.len(), messages) })
}

func TestSlowFastProducersStayWithinMemoryBudget(t *testing.T) {
	withBudget(t, []string{"us-east"}, func(l *budgetLab) {
		const messages = 2000
		got := newNumberSet()
		l.group(Log)(0, &slowPath{}, got)() // reads blocks while they are written
		l.flood(l.brokers, budgetTopic, 12, messages)
		l.await("read", 10*time.Minute, func() error { return atLeast("messages", got.len(), messages) })
	})
}

func TestSlowCatchUpStaysWithinMemoryBudget(t *testing.T) {
	withBudget(t, []string{"us-east", "eu-west"}, func(l *budgetLab) {
		l.Cut(l.t, "us-east", "eu-west", CutReset)
		l.flood(l.sites[len(l.brokers):], budgetTopic, 1, *backlogMessages)
		js := l.connect(l.brokers[0])
		replicated := func() int {
			replica, err := js.Stream(l.t.Context(), stream("eu-west"))
			if err != nil {
				return 0
			}
			return int(replica.CachedInfo().State.Msgs)
		}
		if n := replicated(); n > 0 {
			l.t.Fatalf("%d messages have passed the cut", n)
		}
		l.Heal(l.t, "us-east", "eu-west")
		l.await("caught up", 15*time.Minute, func() error { return atLeast("replicated messages", replicated(), *backlogMessages) })
		l.readAll(*backlogMessages)
	})
}

func TestSlowStalledSubscribersAreDisconnectedAndReported(t *testing.T) {
	withBudget(t, []string{"us-east"}, func(l *budgetLab) {
		const subscribers, messages = 50, 60 // the server's own limit is 64 MiB for each
		at := l.brokers[0]
		subscribe := func(name string, path *slowPath) *nats.Subscription {
			nc := l.connect(at, nats.Name(name), nats.SetCustomDialer(path)).Conn()
			sub, err := nc.SubscribeSync("news")
			l.must(err)
			l.must(nc.Flush())
			return sub
		}
		path := &slowPath{}
		for i := range subscribers {
			subscribe(fmt.Sprint("stalled-", i), path)
		}
		fast := subscribe("fast", &slowPath{})
		path.slow.Store(true)
		producer := l.connect(at).Conn()
		for range messages {
			l.must(producer.Publish("news", make([]byte, largeMessage)))
			_, err := fast.NextMsg(time.Minute)
			l.must(err)
			l.checkMemory()
		}
		l.await("reported", time.Minute, func() error {
			status, _ := testkit.Run(l.t, "status", "--admin", at.Admin)
			metrics := string(l.get(at, "/metrics"))
			const counter = "\ngeomq_memory_disconnects_total "
			switch {
			case !strings.Contains(at.process.Output(), "stalled-"):
				return fmt.Errorf("the log names no subscriber:\n%s", at.process.Output())
			case !strings.Contains(status, "stalled-"):
				return fmt.Errorf("the status names no subscriber:\n%s", status)
			case !strings.Contains(metrics, counter) || strings.Contains(metrics, counter+"0"):
				return fmt.Errorf("no disconnect is counted in %s", counter)
			}
			return nil
		})
	})
}
