package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats-server/v2/server/ats"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/sys"
	"geomq/internal/testkit/natstest"
	"geomq/internal/testkit/parallel"
)

// TestMain starts the server's own clock before any test runs in fake time.
func TestMain(m *testing.M) {
	ats.Register()
	parallel.Run(m, 30)
}

func TestExamples(t *testing.T) { parallel.Examples(t) }

// stallableRegions are regions in fake time, keyed by the port that is dialled. A stalled region keeps and accepts
// connections but does not respond.
type stallableRegions struct {
	t       *testing.T
	regions map[string]*server.Server
	// full makes writes to a stalled region block, as they do once the network buffers are full.
	full bool

	mu      sync.Mutex
	stalled map[string]bool
	changed chan struct{} // closed when stalled changes
}

func newStallableRegions(t *testing.T, logs ...string) *stallableRegions {
	f := &stallableRegions{t: t, regions: map[string]*server.Server{}, stalled: map[string]bool{}, changed: make(chan struct{})}
	for i, log := range logs {
		s := natstest.Start(t, &server.Options{DontListen: true, JetStream: true})
		f.regions[fmt.Sprint(i+1)] = s
		f.js(i+1, func(js jetstream.JetStream) {
			if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: log, Subjects: []string{"orders.>"}}); err != nil {
				t.Fatal(err)
			}
		})
	}
	return f
}

// js connects directly to a region, even if it is stalled.
func (s *stallableRegions) js(region int, do func(jetstream.JetStream)) {
	s.t.Helper()
	nc, err := nats.Connect("", nats.InProcessServer(s.regions[fmt.Sprint(region)]))
	if err != nil {
		s.t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		s.t.Fatal(err)
	}
	do(js)
}

const stallableURL = "nats://127.0.0.1:1,nats://127.0.0.1:2"

func (s *stallableRegions) setStalled(region int, stalled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stalled[fmt.Sprint(region)] = stalled
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *stallableRegions) waitWhileStalled(port string) {
	for {
		s.mu.Lock()
		stalled, changed := s.stalled[port], s.changed
		s.mu.Unlock()
		if !stalled {
			return
		}
		<-changed
	}
}

// Dial implements nats.CustomDialer.
func (s *stallableRegions) Dial(_, address string) (net.Conn, error) {
	_, port, _ := net.SplitHostPort(address)
	broker, err := s.regions[port].InProcessConn()
	if err != nil {
		return nil, err
	}
	client, way := net.Pipe()
	go s.forward(port, way, broker, true)
	go s.forward(port, broker, way, false)
	return client, nil
}

func (s *stallableRegions) forward(port string, from, to net.Conn, out bool) {
	defer from.Close()
	defer to.Close()
	packets := make(chan []byte, 10_000)
	go func() {
		defer close(packets)
		for {
			b := make([]byte, 4096)
			n, err := from.Read(b)
			if err != nil {
				return
			}
			if out && s.full {
				s.waitWhileStalled(port)
			}
			packets <- b[:n]
		}
	}()
	for b := range packets {
		s.waitWhileStalled(port)
		if _, err := to.Write(b); err != nil {
			go func() { _, _ = io.Copy(io.Discard, from) }()
			return
		}
	}
}

// A stalled region delays producers by at most five seconds.
func TestProduceFailsOverFromAStalledRegion(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		produceDuringStall(newStallableRegions(t, "ORDERS@us-east", "ORDERS@eu-west"), 2000)
	})
}

// This test runs in real time, because fake time would block on the mutex that nats.go holds during a write.
func TestProduceFailsOverWhenWritesBlock(t *testing.T) {
	t.Parallel()
	f := newStallableRegions(t, "ORDERS@us-east", "ORDERS@eu-west")
	f.full = true
	produceDuringStall(f, 300)
}

// produceDuringStall produces 200 messages per second and stalls the first region partway.
func produceDuringStall(f *stallableRegions, messages int) {
	t := f.t
	p := producer(t, ProducerConfig{URL: stallableURL, Options: []nats.Option{nats.SetCustomDialer(f)}})
	var waiting sync.WaitGroup
	for n := range messages {
		if n == messages/3 {
			f.setStalled(1, true)
		}
		waiting.Go(func() {
			started := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			ack, err := p.Produce(ctx, Message{Subject: "orders.x", Body: fmt.Append(nil, n)})
			if took := time.Since(started); err != nil || took > 5*time.Second {
				t.Errorf("message %d took %v: %+v, %v", n, took, ack, err)
			}
		})
		time.Sleep(5 * time.Millisecond)
	}
	waiting.Wait()
	f.setStalled(1, false)
}

// The deadlines are shorter than failure detection and than connecting, and no call is waiting between messages.
func TestProduceFailsOverWithShortDeadlines(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		f := newStallableRegions(t, "ORDERS@us-east", "ORDERS@us-west", "ORDERS@eu-west")
		var log bytes.Buffer
		p := producer(t, ProducerConfig{
			URL: stallableURL + ",nats://127.0.0.1:3", Options: []nats.Option{nats.SetCustomDialer(f)}, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		produce := func() (Ack, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			return p.Produce(ctx, Message{Subject: "orders.x"})
		}
		if ack, err := produce(); err != nil || ack.Stream != "ORDERS@us-east" {
			t.Fatalf("%+v, %v", ack, err)
		}
		f.setStalled(1, true)
		f.setStalled(2, true)
		for started := time.Now(); time.Since(started) < 20*time.Second; time.Sleep(500 * time.Millisecond) {
			if ack, err := produce(); time.Since(started) > 5*time.Second && (err != nil || ack.Stream != "ORDERS@eu-west") {
				t.Errorf("%v later: %+v, %v", time.Since(started), ack, err)
			}
		}
		f.setStalled(1, false)
		f.setStalled(2, false)
		if strings.Count(log.String(), "producer switched to another address") != 1 {
			t.Errorf("log output:\n%s", &log)
		}
	})
}

// Readers and group members fail over within five seconds too.
func TestConsumersFailOverFromAStalledRegion(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		f := newStallableRegions(t, "ORDERS@us-east", "ORDERS@eu-west")
		read, worked := make(chan Received, 100), make(chan Received, 100)
		ctx, cancel := context.WithCancel(t.Context())
		var ended sync.WaitGroup
		options := []nats.Option{nats.SetCustomDialer(f)}
		var log bytes.Buffer
		logger := slog.New(slog.NewTextHandler(&log, nil))
		ended.Go(func() {
			_ = Consume(ctx, FollowConfig{URL: stallableURL, Log: "ORDERS", Options: options, Logger: logger}, func(r Received) error { read <- r; return nil })
		})
		for region, stream := range map[int]string{1: "ORDERS@us-east", 2: "ORDERS@eu-west"} {
			f.js(region, func(js jetstream.JetStream) {
				group := jetstream.ConsumerConfig{Durable: "BILLING", AckPolicy: jetstream.AckExplicitPolicy}
				if _, err := js.CreateConsumer(t.Context(), stream, group); err != nil {
					t.Fatal(err)
				}
			})
		}
		ended.Go(func() {
			_ = Work(ctx, WorkConfig{URL: stallableURL, Group: "BILLING", Options: options, Logger: logger}, func(_ context.Context, r Received) error { worked <- r; return nil })
		})
		publish := func(region int) {
			f.js(region, func(js jetstream.JetStream) {
				if _, err := js.Publish(t.Context(), "orders.x", nil); err != nil {
					t.Fatal(err)
				}
			})
		}
		publish(1)
		for _, got := range []chan Received{read, worked} {
			if r := <-got; r.Origin != "us-east" {
				t.Fatalf("%+v", r)
			}
		}
		f.setStalled(1, true)
		publish(2)
		started := time.Now()
		for _, got := range []chan Received{read, worked} {
			if r := <-got; r.Origin != "eu-west" || time.Since(started) > 5*time.Second {
				t.Errorf("%v later: %+v", time.Since(started), r)
			}
		}
		f.setStalled(1, false)
		cancel()
		ended.Wait()
		if strings.Count(log.String(), "lost: nats://127.0.0.1:1: ") != 2 || strings.Count(log.String(), "address=nats://127.0.0.1:2") != 2 {
			t.Errorf("log output:\n%s", &log)
		}
	})
}

func TestDeadlineAppliesWhileConnecting(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		f := newStallableRegions(t, "ORDERS@us-east")
		f.setStalled(1, true)
		options := []nats.Option{nats.SetCustomDialer(f)}
		const url = "nats://127.0.0.1:1"
		for name, connect := range map[string]func(context.Context) error{
			"NewProducer": func(ctx context.Context) error {
				_, err := NewProducer(ctx, ProducerConfig{URL: url, Options: options})
				return err
			},
			"Publish": func(ctx context.Context) error {
				return Publish(ctx, PublishConfig{URL: url, Subject: "orders.x", Options: options}, nil)
			},
			"Follow": func(ctx context.Context) error {
				return Follow(ctx, FollowConfig{URL: url, Log: "ORDERS", Options: options}, nil)
			},
			"Work": func(ctx context.Context) error {
				return Work(ctx, WorkConfig{URL: url, Group: "BILLING", Options: options}, nil)
			},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			started := time.Now()
			err := connect(ctx)
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) || time.Since(started) > 200*time.Millisecond {
				t.Errorf("%s ended after %v: %v", name, time.Since(started), err)
			}
		}
		f.setStalled(1, false)
	})
}

// A large message on a slow network must not be mistaken for a stalled region.
func TestLargeMessageOnASlowNetworkIsNotAStall(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		f := newStallableRegions(t, "ORDERS@us-east", "ORDERS@eu-west")
		p := producer(t, ProducerConfig{URL: stallableURL, Options: []nats.Option{nats.SetCustomDialer(f)}})
		f.setStalled(1, true)
		time.AfterFunc(4500*time.Millisecond, func() { f.setStalled(1, false) })
		ack, err := p.Produce(t.Context(), Message{Subject: "orders.x", Body: make([]byte, 500<<10)})
		if err != nil || ack.Stream != east.Stream() || ack.RTT < 4*time.Second {
			t.Errorf("%+v, %v", ack, err)
		}
	})
}

// A running handler may finish during shutdown, so that redeployments never dead-letter its message. One that exceeds
// the grace period is cancelled.
func TestShutdownLetsRunningHandlersFinish(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		f := newStallableRegions(t, "ORDERS@us-east")
		var group jetstream.Consumer
		f.js(1, func(js jetstream.JetStream) {
			var err error
			cfg := jetstream.ConsumerConfig{Durable: "BILLING", AckPolicy: jetstream.AckExplicitPolicy, MaxDeliver: 2}
			if group, err = js.CreateConsumer(t.Context(), "ORDERS@us-east", cfg); err != nil {
				t.Fatal(err)
			}
		})
		work := func(takes time.Duration) (worked, ended time.Duration, err error) {
			f.js(1, func(js jetstream.JetStream) {
				if _, err := js.Publish(t.Context(), "orders.x", nil); err != nil {
					t.Fatal(err)
				}
			})
			ctx, deploy := context.WithCancel(t.Context())
			cfg := WorkConfig{URL: "nats://127.0.0.1:1", Group: "BILLING", Options: []nats.Option{nats.SetCustomDialer(f)}}
			started := time.Now()
			_ = Work(ctx, cfg, func(ctx context.Context, _ Received) error {
				started = time.Now()
				deploy()
				sys.Sleep(ctx, takes)
				worked, err = time.Since(started), ctx.Err()
				return err
			})
			return worked, time.Since(started), err
		}
		if worked, _, err := work(20 * time.Second); worked != 20*time.Second || err != nil {
			t.Errorf("work of 20 s was ended after %v: %v", worked, err)
		}
		f.js(1, func(js jetstream.JetStream) {
			var err error
			if group, err = js.Consumer(t.Context(), "ORDERS@us-east", "BILLING"); err != nil {
				t.Fatal(err)
			}
		})
		if info := group.CachedInfo(); info.AckFloor.Stream != 1 || info.NumRedelivered > 0 {
			t.Errorf("the message was not acknowledged immediately: %+v", info)
		}
		if worked, ended, err := work(time.Hour); worked != defaultFinishTimeout || ended > defaultFinishTimeout+time.Second || err == nil {
			t.Errorf("work of an hour was ended after %v, and all after %v: %v", worked, ended, err)
		}
	})
}

// A long handler does not delay reconnecting, and its message is not processed again if it is redelivered on the new
// connection.
func TestLongHandlerSurvivesAReconnect(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		f := newStallableRegions(t, "ORDERS@us-east")
		publish := func(body string) {
			f.js(1, func(js jetstream.JetStream) {
				if _, err := js.Publish(t.Context(), "orders.x", []byte(body)); err != nil {
					t.Fatal(err)
				}
			})
		}
		f.js(1, func(js jetstream.JetStream) {
			cfg := jetstream.ConsumerConfig{Durable: "BILLING", AckPolicy: jetstream.AckExplicitPolicy, AckWait: 3 * time.Second}
			if _, err := js.CreateConsumer(t.Context(), "ORDERS@us-east", cfg); err != nil {
				t.Fatal(err)
			}
		})
		begun := make(chan string, 10)
		ctx, cancel := context.WithCancel(t.Context())
		var ended sync.WaitGroup
		ended.Go(func() {
			cfg := WorkConfig{URL: "nats://127.0.0.1:1", Group: "BILLING", AtOnce: 2, Options: []nats.Option{nats.SetCustomDialer(f)}}
			_ = Work(ctx, cfg, func(ctx context.Context, r Received) error {
				if begun <- string(r.Body); string(r.Body) == "long" {
					sys.Sleep(ctx, time.Minute)
				}
				return nil
			})
		})
		publish("long")
		if got := <-begun; got != "long" {
			t.Fatal(got)
		}
		f.setStalled(1, true)
		time.Sleep(10 * time.Second)
		f.setStalled(1, false)
		publish("short")
		started := time.Now()
		if got := <-begun; got != "short" || time.Since(started) > 5*time.Second {
			t.Errorf("%s begins after %v", got, time.Since(started))
		}
		time.Sleep(2 * time.Minute)
		cancel()
		ended.Wait()
		if len(begun) > 0 {
			t.Errorf("%s was begun again", <-begun)
		}
		f.js(1, func(js jetstream.JetStream) {
			if group, err := js.Consumer(t.Context(), "ORDERS@us-east", "BILLING"); err != nil || group.CachedInfo().AckFloor.Stream != 2 {
				t.Errorf("not all is acknowledged: %v", err)
			}
		})
	})
}

// inFakeTime is synctest.Test, followed by the two collections that empty the timer pool of nats.go. A pooled fake-time
// timer would crash a later test.
func inFakeTime(t *testing.T, test func(*testing.T)) {
	t.Helper()
	defer runtime.GC()
	defer runtime.GC()
	synctest.Test(t, test)
}
