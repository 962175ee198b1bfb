package client

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/testkit/must"
)

const prefetchBacklog = 600

// backlogFor creates a group with a backlog. Its messages are not redelivered by a timeout during a test.
func backlogFor(t *testing.T, maxDeliver int) (*testBroker, jetstream.Consumer) {
	b := newBroker(t)
	r := b.region()
	r.origin("ORDERS@us-east", "orders.>")
	consumer, err := r.js.CreateConsumer(t.Context(), "ORDERS@us-east", jetstream.ConsumerConfig{Durable: "BILLING", AckWait: time.Hour, MaxDeliver: maxDeliver})
	if err != nil {
		t.Fatal(err)
	}
	for range prefetchBacklog {
		r.publish("orders.created", "order")
	}
	return b, consumer
}

func startMember(ctx context.Context, t *testing.T, b *testBroker, do func(Received)) {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		_ = Work(ctx, WorkConfig{URL: b.url(), Group: "BILLING"}, func(_ context.Context, r Received) error { do(r); return nil })
	})
}

// prefetched reports whether the broker has delivered messages after r. It checks few messages, to keep the handler fast.
func prefetched(t *testing.T, consumer jetstream.Consumer, r Received) bool {
	if r.Offset%50 != 0 {
		return false
	}
	info, err := consumer.Info(t.Context())
	return err == nil && geo.Offset(info.Delivered.Stream) > r.Offset
}

func TestWorkPrefetchesInOrder(t *testing.T) {
	t.Parallel()
	for maxDeliver, want := range map[int]bool{0: true, 2: false} {
		b, consumer := backlogFor(t, maxDeliver)
		var last atomic.Uint64
		ahead := false
		startMember(t.Context(), t, b, func(r Received) {
			ahead = ahead || prefetched(t, consumer, r)
			if next := last.Add(1); r.Offset != geo.Offset(next) {
				t.Errorf("got offset %d, want %d", r.Offset, next)
			}
		})
		must.WaitFor(t, deadline, "all acknowledgements", func() bool {
			if last.Load() < prefetchBacklog {
				return false
			}
			info, err := consumer.Info(t.Context())
			return err == nil && info.AckFloor.Stream == prefetchBacklog
		})
		if ahead != want {
			t.Errorf("max deliver %d: prefetched is %t", maxDeliver, ahead)
		}
	}
}

func TestPrefetchedMessagesGoToAnotherMember(t *testing.T) {
	t.Parallel()
	for _, event := range []string{"handler hangs", "member stops"} {
		b, consumer := backlogFor(t, 0)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var seen sync.Map
		var count atomic.Int32
		var interrupted atomic.Bool
		handle := func(r Received) {
			if _, again := seen.LoadOrStore(r.Offset, true); again {
				t.Errorf("%s: offset %d was processed twice", event, r.Offset)
			}
			count.Add(1)
		}
		startMember(ctx, t, b, func(r Received) {
			if handle(r); prefetched(t, consumer, r) {
				if interrupted.Store(true); event == "member stops" {
					stop()
				}
				<-ctx.Done()
			}
		})
		must.WaitFor(t, deadline, "a prefetch", interrupted.Load)
		startMember(t.Context(), t, b, handle)
		must.WaitFor(t, deadline, event+": all messages", func() bool { return count.Load() == prefetchBacklog })
	}
}

// Most of MaxAckPending is taken by messages that await a retry, so the broker cannot fill a prefetch.
func TestPrefetchDoesNotStallAtMaxAckPending(t *testing.T) {
	t.Parallel()
	b, consumer := backlogFor(t, 0)
	const pending = prefetchBacklog/2 - 3
	cfg := consumer.CachedInfo().Config
	cfg.MaxAckPending = prefetchBacklog / 2
	if _, err := b.region().js.UpdateConsumer(t.Context(), "ORDERS@us-east", cfg); err != nil {
		t.Fatal(err)
	}
	batch, err := consumer.Fetch(pending)
	if err != nil {
		t.Fatal(err)
	}
	for range batch.Messages() {
	}
	var count atomic.Int32
	startMember(t.Context(), t, b, func(Received) { count.Add(1) })
	must.WaitFor(t, deadline, "the other messages", func() bool { return count.Load() == prefetchBacklog-pending })
}
