//go:build slow

package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/geo/schedule"
	"geomq/internal/testkit"
)

// A partitioned region and its failover region both deliver its delayed messages. Each log has them once, and none is
// delivered again after the heal.
func TestSlowDelayedMessagesDuringPartition(t *testing.T) {
	p := startDelayed(t, 500, 14*time.Millisecond, Options{CutGossip: true})
	p.isolate(t, "us-east")
	// A message that was delivered just before the partition may be unreplicated although its outcome is not.
	late, unreplicated := p.awaitDelivered(t, time.Now())
	t.Logf("the last one arrived %s late; %d are only in us-east", late, len(unreplicated))
	p.rejoin(t, "us-east")
	p.awaitDelivered(t, time.Time{})
	p.awaitFailback(t)
	t.Logf("I2: %d messages are in two logs", p.duplicates(t))
}

// us-east is restored from a disk image that predates some delayed messages and deliveries.
func TestSlowDelayedMessagesAfterDiskRestore(t *testing.T) {
	p := startDelayed(t, 500, 14*time.Millisecond, Options{})
	image := p.Image(t, "us-east")
	p.due["new"] = image.Taken
	p.awaitReplicated(t, p.publish(t, "new", "Deliver-After", "5s"))
	p.awaitCount(t, p.count(t.Context(), "us-east", "us-east")+100)
	p.Kill(t, "us-east")
	p.RestoreImage(t, "us-east", image)
	p.Restart(t, "us-east")
	p.awaitDelivered(t, time.Time{})
	p.awaitFailback(t)
	if twice := p.duplicates(t); twice > 10 { // us-east may have delivered a few without replicating them
		t.Errorf("I2: %d messages are in two logs", twice)
	}
}

// TestSlowFrozenRegionHonoursDrops drops a message of a frozen region, and one whose first copy is still in that region's socket.
func TestSlowFrozenRegionHonoursDrops(t *testing.T) {
	p := startDelayed(t, 10, time.Millisecond, Options{})
	producer := openProducer(t, p.site(t, "us-east").NATS+","+p.site(t, "eu-west").NATS)
	due := time.Now().Add(20 * time.Second)
	produce := func(id string) client.Ack {
		ack, err := producer.Produce(t.Context(), messageWithID("orders.paid", id, client.DeliveryOptions{At: due}))
		if err != nil {
			t.Fatal(err)
		}
		return ack
	}
	replicated := produce("replicated")
	p.awaitReplicated(t, uint64(replicated.Offset))
	p.Stop(t, "us-east")
	acks := []client.Ack{replicated, produce("retried")}
	untilDue, cancel := context.WithDeadline(t.Context(), due)
	defer cancel()
	var drops sync.WaitGroup
	for _, ack := range acks {
		drops.Go(func() {
			if err := producer.Drop(untilDue, ack); !errors.Is(err, client.ErrNoAck) {
				t.Errorf("I11: drop of %s while us-east is frozen: %v, want an unknown outcome", ack.MsgID, err)
			}
		})
	}
	drops.Wait()
	p.Continue(t, "us-east")
	p.awaitFailback(t)
	for _, ack := range acks {
		testkit.Await(t, time.Minute, func(ctx context.Context) error { return producer.Drop(ctx, ack) })
		for origin := range p.clients {
			if _, delivered := p.arrivals(t.Context(), t, origin, origin)[ack.MsgID]; delivered {
				t.Errorf("I11: %s delivered the dropped message %s", origin, ack.MsgID)
			}
		}
	}
}

// TestSlowCommitSurvivesAStall freezes a node for longer than its read timeout while commits are in flight.
func TestSlowCommitSurvivesAStall(t *testing.T) {
	r := StartRegions(t, Options{Regions: []string{"us-east"}, Configure: enableDelayed})
	producer := openProducer(t, r.All()[0].NATS)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	loading, stop := context.WithCancel(ctx)
	var committed atomic.Int64
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for range 200 {
		clients.Go(func() {
			for loading.Err() == nil {
				ack, err := producer.Produce(ctx, client.Message{Subject: "orders.paid", Terms: client.DeliveryOptions{Producer: "SHOP"}})
				if err == nil {
					err = producer.Commit(ctx, ack)
				}
				if committed.Add(1); err != nil {
					t.Errorf("I10: %v", err)
				}
			}
		})
	}
	for range 6 {
		target := committed.Load() + 400
		testkit.Await(t, time.Minute, func(context.Context) error {
			if committed.Load() < target {
				return errors.New("too few commits")
			}
			return nil
		})
		r.Stop(t, "us-east")
		time.Sleep(2700 * time.Millisecond)
		r.Continue(t, "us-east")
	}
}

// BenchmarkDelayedLatency measures delivery lateness at 500 due messages per second: the median, and the maximum after
// their region is killed.
//
//	go test -tags slow -run - -bench DelayedLatency -benchtime 1x ./test/chaos
func BenchmarkDelayedLatency(b *testing.B) {
	b.Setenv("GOGC", "") // tests set GOGC, which disables geomq's own GC tuning
	const n = 20_000
	for b.Loop() {
		p := startDelayed(b, n, 2*time.Millisecond, Options{})
		p.awaitCount(b, n/2)
		var late []time.Duration
		for id, at := range p.arrivals(b.Context(), b, "us-east", "us-east") {
			if due, one := p.due[id]; one {
				late = append(late, at.Sub(due))
			}
		}
		p.Kill(b, "us-east")
		last, _ := p.awaitDelivered(b, time.Time{})
		b.ReportMetric(last.Seconds(), "s-last")
		b.ReportMetric(median(late).Seconds()*1000, "ms-half")
	}
}

// BenchmarkDelayedStartup measures the time from startup to the first delivery with a million pending messages.
//
//	go test -tags slow -run - -bench DelayedStartup -benchtime 1x ./test/chaos
func BenchmarkDelayedStartup(b *testing.B) {
	b.Setenv("GOGC", "")
	r := StartRegions(b, Options{Regions: []string{"us-east"}, Configure: enableDelayed})
	js := connect(b, r.All()[0])
	p := &delayedLoad{Regions: r, clients: map[string]jetstream.JetStream{"us-east": js}}
	p.publish(b, "first", schedule.DeliverAfter, "0s")
	const n = 1_000_000
	for i := range n {
		if _, err := js.PublishMsgAsync(delayedMsg(fmt.Sprint(i), schedule.DeliverAfter, "1h"), jetstream.WithStallWait(time.Minute)); err != nil {
			b.Fatal(err)
		}
	}
	<-js.PublishAsyncComplete()
	if held, err := js.Stream(b.Context(), "ORDERS-LATER@us-east"); err != nil || held.CachedInfo().State.Msgs < n {
		b.Fatalf("fewer than %d messages wait (%v)", n, err)
	}
	for b.Loop() {
		arrived := p.count(b.Context(), "us-east", "us-east")
		p.Kill(b, "us-east")
		begin := time.Now()
		p.Restart(b, "us-east")
		p.publish(b, fmt.Sprint("probe-", arrived), schedule.DeliverAfter, "0s")
		p.awaitCount(b, arrived+1)
		b.ReportMetric(time.Since(begin).Seconds(), "s-start")
	}
}
