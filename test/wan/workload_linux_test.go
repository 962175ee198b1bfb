//go:build slow

package wan

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// connect connects a client on the first host of a region.
func (d *deployment) connect(region int) jetstream.JetStream { return d.connectToPort(region, 4222) }

func (d *deployment) connectToPort(region, port int) jetstream.JetStream {
	d.t.Helper()
	n := d.nodes[region][0]
	var conn *nats.Conn
	d.await(30*time.Second, func() (err error) {
		conn, err = testkit.Connect(fmt.Sprintf("%s:%d", n.Address, port), nats.SetCustomDialer(n.Host), nats.Secure(d.tls), nats.MaxReconnects(-1))
		return err
	})
	d.t.Cleanup(conn.Close)
	js, err := testkit.JetStream(conn)
	must.NoError(d.t, err)
	return js
}

// bodySize is the size of the messages of a backlog.
const bodySize = 16 << 10

func incompressible(size int) []byte {
	body := make([]byte, size)
	rand.Read(body)
	return body
}

// fill publishes incompressible bytes to a log in east. A single publisher waits for the disk, and the link would keep up with it.
func (d *deployment) fill(log string, bytes float64) {
	d.t.Helper()
	const publishers = 32
	js := d.connect(east)
	var left atomic.Int64
	left.Store(int64(bytes / bodySize))
	errs := make([]error, publishers)
	var group sync.WaitGroup
	for i := range errs {
		group.Go(func() {
			for errs[i] == nil && left.Add(-1) >= 0 {
				_, errs[i] = js.Publish(d.t.Context(), log+".x", incompressible(bodySize))
			}
		})
	}
	group.Wait()
	must.NoError(d.t, errors.Join(errs...))
}

// throughput returns the bytes per second of a log's backlog that west stores during a period.
func (d *deployment) throughput(log string, period time.Duration) float64 {
	before := d.link(log).Applied
	began := time.Now()
	time.Sleep(period)
	return float64(d.link(log).Applied-before) * bodySize / time.Since(began).Seconds()
}

// traffic is a producer in east and a consumer of its messages in west.
type traffic struct {
	d    *deployment
	stop func()

	mu        sync.Mutex  // guards the fields below
	published []time.Time // by message number
	pending   map[int]bool
	lags      []time.Duration
	failures  []error
}

// produce publishes to a log at a fixed interval, without waiting for acknowledgements and without retries.
func (d *deployment) produce(log string, interval time.Duration, body func() []byte) *traffic {
	d.t.Helper()
	tr := &traffic{d: d, pending: map[int]bool{}}
	subject := log + "." + rand.Text()
	consumer, err := d.connect(west).OrderedConsumer(d.t.Context(), log+"@east", jetstream.OrderedConsumerConfig{FilterSubjects: []string{subject}})
	must.NoError(d.t, err)
	consuming, err := consumer.Consume(tr.receive)
	must.NoError(d.t, err)
	d.t.Cleanup(consuming.Stop)

	js := d.connect(east)
	ctx, cancel := context.WithCancel(d.t.Context())
	var publishes sync.WaitGroup
	tr.stop = func() {
		cancel()
		publishes.Wait()
	}
	d.t.Cleanup(tr.stop)
	publishes.Go(func() {
		for ticks := time.Tick(interval); ; {
			m := &nats.Msg{Subject: subject, Data: body(), Header: nats.Header{}}
			publishes.Go(func() { tr.publish(js, m) })
			select {
			case <-ticks:
			case <-ctx.Done():
				return
			}
		}
	})
	return tr
}

func random(size int) func() []byte { return func() []byte { return incompressible(size) } }

func (tr *traffic) publish(js jetstream.JetStream, m *nats.Msg) {
	tr.mu.Lock()
	number := len(tr.published)
	tr.published = append(tr.published, time.Now())
	tr.pending[number] = true
	tr.mu.Unlock()
	m.Header.Set("Number", fmt.Sprint(number))
	if _, err := js.PublishMsg(tr.d.t.Context(), m); err != nil {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		tr.failures = append(tr.failures, err)
		delete(tr.pending, number)
	}
}

func (tr *traffic) receive(m jetstream.Msg) {
	var number int
	fmt.Sscan(m.Headers().Get("Number"), &number)
	tr.mu.Lock()
	defer tr.mu.Unlock()
	delete(tr.pending, number)
	tr.lags = append(tr.lags, time.Since(tr.published[number]))
}

// lag returns the age of the oldest message that west has not received.
func (tr *traffic) lag() (lag time.Duration) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for number := range tr.pending {
		lag = max(lag, time.Since(tr.published[number]))
	}
	return lag.Round(time.Millisecond)
}

// awaitLagBelow waits until the lag has fallen below a limit while the producer continues.
func (tr *traffic) awaitLagBelow(limit time.Duration) {
	tr.d.t.Helper()
	before := tr.lag()
	began := time.Now()
	// A remedy may restart the link, and a producer may leave only a fifth of the path for its backlog.
	tr.d.await(max(40*time.Second, 20*time.Second+5*before), func() error {
		if lag := tr.lag(); lag >= limit {
			return fmt.Errorf("the lag is %s; it was %s", lag, before)
		}
		return nil
	})
	tr.d.t.Logf("the lag fell from %s to below %s within %s", before, limit, time.Since(began).Round(time.Second))
}

// finish stops the producer, waits until west has all acknowledged messages, and returns the highest lag and the failed publishes.
func (tr *traffic) finish() (peak time.Duration, failures []error) {
	tr.d.t.Helper()
	tr.stop()
	tr.d.await(time.Minute, func() error {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		if len(tr.pending) > 0 || len(tr.lags) == 0 {
			return fmt.Errorf("I1: west has %d messages, and is missing %d; the failures are %v", len(tr.lags), len(tr.pending), tr.failures)
		}
		peak = slices.Max(tr.lags).Round(time.Millisecond)
		return nil
	})
	return peak, tr.failures
}

// finishWithoutFailures is finish for traffic whose publishes must all have been confirmed in time.
func (tr *traffic) finishWithoutFailures() {
	tr.d.t.Helper()
	peak, failures := tr.finish()
	tr.d.t.Logf("%d of %d publishes failed; the lag peaked at %s", len(failures), len(tr.published), peak)
	if len(failures) > 0 {
		tr.d.t.Errorf("the first failure is: %v", failures[0])
	}
}

// transfer runs another application's bulk transfer with cubic from east to west until the test ends. It returns a counter of
// the bytes that have arrived.
func (d *deployment) transfer() *atomic.Int64 {
	listener, err := d.nodes[west][0].Listen()
	must.NoError(d.t, err)
	defer listener.Close()
	sender, err := d.nodes[east][0].Dial("tcp", listener.Addr().String())
	must.NoError(d.t, err)
	receiver, err := listener.Accept()
	must.NoError(d.t, err)
	d.t.Cleanup(func() {
		sender.Close()
		receiver.Close()
	})
	go io.Copy(sender, rand.Reader)
	var arrived atomic.Int64
	go func() {
		for {
			n, err := io.CopyN(io.Discard, receiver, 16<<10)
			if err != nil {
				return
			}
			arrived.Add(n)
		}
	}()
	return &arrived
}

// medianOfThree repeats a measurement.
func medianOfThree(measure func() float64) float64 {
	results := []float64{measure(), measure(), measure()}
	slices.Sort(results)
	return results[1]
}

// awaitPublishes waits until n messages have been sent.
func (tr *traffic) awaitPublishes(n int) {
	tr.d.t.Helper()
	tr.d.await(time.Minute, func() error {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		if len(tr.published) < n {
			return fmt.Errorf("only %d messages have been sent", len(tr.published))
		}
		return nil
	})
}
