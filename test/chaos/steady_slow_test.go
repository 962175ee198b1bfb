//go:build slow

package chaos

import (
	"cmp"
	"context"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// lossRateVariable sets the messages per second and region in region failure tests, 2,000 by default. A busy machine
// may need less.
const lossRateVariable = "GEOMQ_LOSS_RATE"

func fullRate(t *testing.T) int {
	t.Helper()
	rate, err := strconv.Atoi(cmp.Or(os.Getenv(lossRateVariable), "2000"))
	if err != nil {
		t.Fatalf("%s: %v", lossRateVariable, err)
	}
	return rate
}

// steadyLoad publishes from one plain client with default settings.
type steadyLoad struct {
	// name is the key prefix. Clients that may write to the same log need different prefixes.
	name string
	// histories records the logs that may store the messages, by origin. It may be nil.
	histories map[string]*History
	pace      int // messages per second

	mu      sync.Mutex
	nextAck chan struct{} // closed when a message is acknowledged that was first sent after since
	since   time.Time
	acks    int
	stop    func()
}

// start publishes rate messages per second through a gateway, retrying each until it is acknowledged. It returns after
// the first acknowledgement.
func (l *steadyLoad) start(t *testing.T, gate string, rate int) {
	t.Helper()
	l.pace = rate
	var nc *nats.Conn
	testkit.Await(t, 2*time.Minute, func(context.Context) (err error) {
		nc, err = nats.Connect("nats://"+gate, nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
		return err
	})
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	publish := func(number int) { l.publish(t, js, l.name+strconv.Itoa(number)) }
	publish(0)
	running := make(chan struct{})
	go func() {
		defer close(running)
		atRate(ctx, rate, publish)
	}()
	l.stop = func() {
		cancel()
		<-running
	}
	t.Cleanup(l.stop)
	after(t, 2*time.Second)
}

// publish retries until the message is acknowledged. Any log may have stored an earlier attempt.
func (l *steadyLoad) publish(t *testing.T, js jetstream.JetStream, key string) {
	began := time.Now()
	for _, history := range l.histories {
		history.Sent(key)
	}
	m := &nats.Msg{Subject: "orders.created", Data: []byte("order " + key), Header: nats.Header{"Nats-Msg-Id": {key}}}
	// The timeout backs off. Otherwise the retries after an outage can keep the latency above it
	// until the deduplication window has passed, and then every message is stored again.
	for timeout := time.Second; t.Context().Err() == nil; timeout = min(2*timeout, 16*time.Second) {
		trying, cancel := context.WithTimeout(t.Context(), timeout)
		ack, err := js.PublishMsg(trying, m, jetstream.WithRetryAttempts(0))
		cancel()
		if err == nil {
			if history := l.histories[strings.TrimPrefix(ack.Stream, Log+"@")]; history != nil {
				history.Acked(key, ack.Sequence)
			}
			l.recordAck(began)
			return
		}
		after(t, 20*time.Millisecond)
	}
}

// publishEverywhere starts a client in each region, behind a gateway that gate starts.
func publishEverywhere(t *testing.T, r *Regions, histories map[string]*History, gate func(region string) string) (clients []*steadyLoad) {
	t.Helper()
	for _, region := range r.All() {
		c := &steadyLoad{name: region.Name + "-", histories: histories}
		c.start(t, gate(region.Name), fullRate(t))
		clients = append(clients, c)
	}
	return clients
}

// checkAckRate checks that acknowledgements nearly match the publish rate.
func checkAckRate(t *testing.T, clients []*steadyLoad) {
	t.Helper()
	for _, c := range clients {
		if got := c.rate(t); got < 0.95*float64(c.pace) {
			t.Errorf("%s has %.0f messages a second acknowledged, not %d: the machine is too slow or too busy for this test", c.name, got, c.pace)
		}
	}
}

func (l *steadyLoad) recordAck(began time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acks++
	if l.nextAck != nil && began.After(l.since) {
		close(l.nextAck)
		l.nextAck = nil
	}
}

// rate measures the acknowledgements per second.
func (l *steadyLoad) rate(t *testing.T) float64 {
	t.Helper()
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.acks
	}
	before, began := count(), time.Now()
	after(t, 2*time.Second)
	return float64(count()-before) / time.Since(began).Seconds()
}

// next returns the time until a message first sent after this call is acknowledged.
func (l *steadyLoad) next(t *testing.T) time.Duration {
	t.Helper()
	nextAck := make(chan struct{})
	l.mu.Lock()
	l.nextAck, l.since = nextAck, time.Now()
	began := l.since
	l.mu.Unlock()
	select {
	case <-nextAck:
	case <-time.After(time.Minute):
		t.Fatal("nothing is acknowledged for a minute")
	}
	return time.Since(began)
}
