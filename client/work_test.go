package client

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit/must"
)

func (r *region) createGroupConsumer(group, stream string) {
	r.t.Helper()
	cfg := jetstream.ConsumerConfig{Durable: group, AckPolicy: jetstream.AckExplicitPolicy, AckWait: 3 * time.Second}
	if _, err := r.js.CreateConsumer(r.t.Context(), stream, cfg); err != nil {
		r.t.Fatal(err)
	}
}

// This includes a log that appears later and a message whose acknowledgement was lost with the broker. Failed messages
// are redelivered.
func TestMemberProcessesEachMessageOnce(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := b.region()
	r.origin("ORDERS@us-east", "orders.>")
	r.createGroupConsumer("BILLING", "ORDERS@us-east")
	for i := range 5 {
		r.publish("orders.created", fmt.Sprint("order ", i))
	}
	var mu sync.Mutex
	done := map[string]int{}
	count := func(body string) int {
		mu.Lock()
		defer mu.Unlock()
		return done[body]
	}
	stopped := make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() {
		result <- Work(ctx, WorkConfig{URL: b.url(), Group: "BILLING", Rediscover: 50 * time.Millisecond}, func(_ context.Context, e Received) error {
			mu.Lock()
			done[string(e.Body)]++
			n := done[string(e.Body)]
			mu.Unlock()
			switch {
			case string(e.Body) == "order 1" && n == 1:
				return errors.New("the database is busy")
			case string(e.Body) == "order 3":
				<-stopped // so that it can't be acknowledged
			}
			return nil
		})
	}()
	must.WaitFor(t, deadline, "the work on order 3", func() bool { return count("order 3") == 1 })
	b.stop()
	close(stopped)
	b.start()
	c := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"}
	r.replica(c)
	r.createGroupConsumer("BILLING", c.Stream())
	r.apply(c, entry.Entry{Offset: 1, Subject: []byte("orders.created"), Body: []byte("from afar"), Time: time.Now().UnixNano()})
	must.WaitFor(t, deadline, "everything acknowledged", func() bool {
		for _, stream := range []string{"ORDERS@us-east", c.Stream()} {
			consumer, err := r.js.Consumer(t.Context(), stream, "BILLING")
			if err != nil || consumer.CachedInfo().NumAckPending > 0 || consumer.CachedInfo().NumPending > 0 {
				return false
			}
		}
		return true
	})
	cancel()
	if err := <-result; !errors.Is(err, context.Canceled) {
		t.Errorf("returned %v", err)
	}
	for body, want := range map[string]int{"order 0": 1, "order 1": 2, "order 2": 1, "order 3": 1, "order 4": 1, "from afar": 1} {
		if n := count(body); n != want {
			t.Errorf("%s was processed %d times, want %d", body, n, want)
		}
	}
}

func TestLongHandlerSendsProgressAcks(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := b.region()
	r.origin("ORDERS@us-east", "orders.>")
	r.createGroupConsumer("BILLING", "ORDERS@us-east")
	r.publish("orders.created", "a long one")
	words := make(chan string, 100)
	if _, err := r.nc.Subscribe("$JS.ACK.>", func(m *nats.Msg) { words <- string(m.Data) }); err != nil {
		t.Fatal(err)
	}
	if err := r.nc.Flush(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), deadline)
	defer cancel()
	err := Work(ctx, WorkConfig{URL: b.url(), Group: "BILLING"}, func(context.Context, Received) error {
		for range 2 {
			select {
			case word := <-words:
				if word != "+WPI" {
					t.Errorf("the member sent %q", word)
				}
			case <-ctx.Done():
				t.Error("the member sent no progress acknowledgement")
			}
		}
		cancel()
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("returned %v", err)
	}
	if c, err := r.js.Consumer(t.Context(), "ORDERS@us-east", "BILLING"); err != nil || c.CachedInfo().AckFloor.Stream != 1 {
		t.Errorf("the message that completed during shutdown was not acknowledged: %v", err)
	}
}

func TestWorkWithAnUnknownGroup(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	b.region().origin("ORDERS@us-east", "orders.>")
	if err := Work(t.Context(), WorkConfig{URL: b.url(), Group: "BILLING"}, nil); !errors.Is(err, ErrNoGroup) {
		t.Error(err)
	}
}

// The other messages of the batch are acknowledged immediately, and only the bad one is redelivered.
func TestBadMessageDoesNotFailItsBatch(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := b.region()
	r.origin("ORDERS@us-east", "orders.>")
	r.createGroupConsumer("BILLING", "ORDERS@us-east")
	for i := range 7 {
		r.publish("orders.created", fmt.Sprint(i+1))
	}
	ctx, cancel := context.WithTimeout(t.Context(), deadline)
	defer cancel()
	var calls []string
	_ = WorkBatches(ctx, WorkConfig{URL: b.url(), Group: "BILLING", AtOnce: 1}, 4, func(_ context.Context, batch []Received) (err error) {
		call := ""
		for _, e := range batch {
			call += string(e.Body)
			if e.Offset == 2 && e.Deliveries == 1 {
				err = errors.New("no such customer")
			} else if e.Offset == 2 {
				cancel()
			}
		}
		calls = append(calls, call)
		return err
	})
	if got, want := strings.Join(calls, " "), "1234 1 2 3 4 567 2"; got != want {
		t.Errorf("the handler received %s, want %s", got, want)
	}
	if c, err := r.js.Consumer(t.Context(), "ORDERS@us-east", "BILLING"); err != nil || c.CachedInfo().AckFloor.Stream != 7 {
		t.Errorf("not all is acknowledged: %+v, %v", c.CachedInfo(), err)
	}
}

// Batches run on all processors by default. RetryAfter's delay applies even if the group's backoff is an hour.
func TestBatchConcurrencyAndRetryAfter(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := b.region()
	r.origin("ORDERS@us-east", "orders.>")
	cfg := jetstream.ConsumerConfig{Durable: "BILLING", AckPolicy: jetstream.AckExplicitPolicy, BackOff: []time.Duration{time.Minute, time.Hour}}
	if _, err := r.js.CreateConsumer(t.Context(), "ORDERS@us-east", cfg); err != nil {
		t.Fatal(err)
	}
	processors := runtime.GOMAXPROCS(0)
	for range processors {
		r.publish("orders.created", "")
	}
	const delay = 300 * time.Millisecond
	var together sync.WaitGroup
	together.Add(processors)
	var done atomic.Int64
	var retriedAt sync.Map
	ctx, cancel := context.WithTimeout(t.Context(), deadline)
	defer cancel()
	met := make(chan struct{})
	go func() { together.Wait(); close(met) }()
	_ = WorkBatches(ctx, WorkConfig{URL: b.url(), Group: "BILLING"}, 1, func(_ context.Context, one []Received) error {
		e := one[0]
		if last, again := retriedAt.Load(e.Offset); again && time.Since(last.(time.Time)) < delay {
			t.Errorf("delivery %d arrived after %s", e.Deliveries, time.Since(last.(time.Time)))
		}
		switch e.Deliveries {
		case 1:
			together.Done()
			select {
			case <-met:
			case <-ctx.Done():
			}
		case 4:
			if int(done.Add(1)) == processors {
				cancel()
			}
			return nil
		}
		retriedAt.Store(e.Offset, time.Now())
		return fmt.Errorf("bill: %w", RetryAfter(delay, nil))
	})
	if int(done.Load()) != processors {
		t.Errorf("%d of %d entries were processed concurrently and delivered four times", done.Load(), processors)
	}
}

// Members restart repeatedly while messages are in flight. A message that a member fetched but never processed must not
// wait for the ack wait, which would block an ordered group.
func TestInFlightMessagesAreReleasedOnShutdown(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := b.region()
	r.origin("ORDERS@us-east", "orders.>")
	consumer, err := r.js.CreateConsumer(t.Context(), "ORDERS@us-east", jetstream.ConsumerConfig{Durable: "BILLING", AckPolicy: jetstream.AckExplicitPolicy, AckWait: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	const entries = 200
	for range entries {
		r.publish("orders.created", "")
	}
	var done atomic.Int64
	for run := 0; done.Load() < entries; run++ {
		ctx, cancel := context.WithTimeout(t.Context(), deadline)
		_ = Work(ctx, WorkConfig{URL: b.url(), Group: "BILLING", AtOnce: 8}, func(context.Context, Received) error {
			if done.Add(1)%20 == 0 {
				cancel()
			}
			return nil
		})
		if cancel(); errors.Is(ctx.Err(), context.DeadlineExceeded) {
			info, err := consumer.Info(t.Context())
			t.Fatalf("after %d runs, %d messages are done and no more arrive: %+v, %v", run, done.Load(), info, err)
		}
	}
}
