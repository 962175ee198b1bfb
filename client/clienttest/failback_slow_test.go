//go:build slow

package clienttest_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"geomq/client"
	"geomq/client/clienttest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
	"geomq/internal/testkit"
)

// groupPart returns eu-west's view of the only group's work on stream.
func groupPart(ctx context.Context, t *testing.T, d *clienttest.Deployment, stream string) api.GroupPart {
	groups, _ := adminClient(t, d, "eu-west").Groups(ctx) // callers poll
	for _, g := range groups {
		for _, p := range g.Parts {
			if p.Log == stream {
				return p
			}
		}
	}
	return api.GroupPart{}
}

func awaitActiveRegion(t *testing.T, d *clienttest.Deployment, stream string, want geo.Region) {
	t.Helper()
	testkit.Await(t, waitTimeout, func(ctx context.Context) error {
		if got := groupPart(ctx, t, d, stream).Region; got != want {
			return fmt.Errorf("%s is consumed in %q, want %s", stream, got, want)
		}
		return nil
	})
}

// A region that was busy when it went down gets the group's work back when it recovers. Unless a member follows, the work
// leaves again after 10 to 20 s.
func TestSlowGroupStaysInItsHomeRegionAfterFailback(t *testing.T) {
	t.Parallel()
	for _, outage := range []time.Duration{0, 20 * time.Second} {
		t.Run(outage.String(), func(t *testing.T) { testFailbackUnderLoad(t, outage) })
	}
}

// testFailbackUnderLoad restarts us-east when its work has been in eu-west for the duration outage.
func testFailbackUnderLoad(t *testing.T, outage time.Duration) {
	t.Parallel()
	const home, observation = "ORDERS@us-east", 30 * time.Second
	d := clienttest.Start(t, clienttest.Config{Groups: []clienttest.Group{{Name: "BILLING", Topic: "orders.>"}}})
	var (
		mu         sync.Mutex
		processed  = map[string]bool{}          // keyed by message ID
		deliveries = map[string]int{}           // keyed by message ID
		latency    = map[string]time.Duration{} // the maximum, by stream
		restarted  time.Time
		failedBack time.Time
		running    sync.WaitGroup
	)
	ctx, cancel := context.WithCancel(t.Context())
	defer running.Wait()
	defer cancel()
	cfg := client.WorkConfig{URL: d.URL(), Group: "BILLING", Hooks: client.Hooks{Move: func(_, to client.Broker) {
		mu.Lock()
		defer mu.Unlock()
		if to.Region == "us-east" {
			failedBack = time.Now()
		}
	}}}
	running.Go(func() {
		_ = client.Work(ctx, cfg, func(_ context.Context, r client.Received) error {
			time.Sleep(30 * time.Millisecond) // so that messages are in flight during the failback
			mu.Lock()
			defer mu.Unlock()
			processed[r.MsgID] = true
			if !restarted.IsZero() && r.Time.After(restarted) { // earlier messages may be redelivered because of the failover
				deliveries[r.MsgID]++
				latency[r.Stream] = max(latency[r.Stream], r.Age().Round(time.Millisecond))
			}
			return nil
		})
	})
	failingBack, remote := producer(t, client.ProducerConfig{URL: d.URL()}), producer(t, client.ProducerConfig{URL: d.URL("ap-south")})
	producing, stop := context.WithCancel(ctx)
	defer stop()
	produced := make(chan int, 1)
	running.Go(func() {
		n := 0
		for sys.Sleep(producing, 100*time.Millisecond) {
			for _, p := range []*client.Producer{failingBack, remote} {
				if _, err := p.Produce(ctx, client.Message{Subject: "orders.created"}); err == nil {
					n++
				}
			}
		}
		produced <- n
	})
	awaitActiveRegion(t, d, "ORDERS@ap-south", "us-east")
	d.Lose("us-east")
	awaitActiveRegion(t, d, home, "eu-west")
	sys.Sleep(ctx, outage)
	mu.Lock()
	restarted = time.Now()
	mu.Unlock()
	d.Return("us-east")
	awaitActiveRegion(t, d, home, "us-east")
	returned := time.Now()
	for time.Since(returned) < observation && sys.Sleep(ctx, 200*time.Millisecond) {
		if region := groupPart(ctx, t, d, home).Region; region != "us-east" && region != "" {
			t.Errorf("the work moved to %s %s after it had returned", region, time.Since(returned).Round(100*time.Millisecond))
			break
		}
	}
	stop()
	want := <-produced
	testkit.Await(t, waitTimeout, func(context.Context) error {
		mu.Lock()
		defer mu.Unlock()
		if len(processed) < want {
			return fmt.Errorf("I6: %d of %d messages were processed", len(processed), want)
		}
		return nil
	})
	mu.Lock()
	defer mu.Unlock()
	t.Logf("%d messages; maximum latency by stream: %v", want, latency)
	if failedBack.IsZero() {
		t.Error("the member did not fail back")
	} else {
		t.Logf("after the restart, the member failed back in %s and the work in %s",
			failedBack.Sub(restarted).Round(100*time.Millisecond), returned.Sub(restarted).Round(100*time.Millisecond))
	}
	for id, n := range deliveries {
		if n > 1 {
			t.Errorf("message %s was processed %d times", id, n)
		}
	}
}

func TestSlowMemberFailsBackWithoutInterruptingItsHandler(t *testing.T) {
	t.Parallel()
	d := clienttest.Start(t, clienttest.Config{
		Regions: []geo.Region{"us-east", "eu-west"},
		Logs: []configs.Log{
			{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}},
			{Name: "VAT", Topics: []geo.Topic{"vat.>"}, Regions: []geo.Region{"eu-west"}},
		},
		Groups: []clienttest.Group{
			{Name: "BILLING", Topic: "orders.>", AckWait: time.Hour}, {Name: "STAYS", Topic: "orders.>"}, {Name: "TAXES", Topic: "vat.>"},
		},
	})
	produceAll(t, d.URL("eu-west"), client.Message{Subject: "orders.slow"}, client.Message{Subject: "vat.due"})
	d.Lose("us-east")
	moves, received, release := make(chan string, 10), make(chan client.Received, 10), make(chan struct{})
	config := func(name string) client.WorkConfig {
		return client.WorkConfig{URL: d.URL(), Group: name, Stay: name == "STAYS", Finish: -1, Hooks: client.Hooks{
			Move: func(_, to client.Broker) { moves <- name + " to " + string(to.Region) },
		}}
	}
	others := make(chan client.Received, 10)
	startMember(t, config("STAYS"), sendTo(others))
	startMember(t, config("TAXES"), sendTo(others)) // us-east does not hold its log
	startMember(t, config("BILLING"), func(ctx context.Context, r client.Received) error {
		if received <- r; r.Subject == "orders.slow" {
			select {
			case <-release:
			case <-ctx.Done():
			}
		}
		return ctx.Err()
	})
	next(t, others, "a message for STAYS or TAXES")
	next(t, others, "a message for STAYS or TAXES")
	next(t, received, "the slow message")

	d.Return("us-east")
	if move := next(t, moves, "the failback"); move != "BILLING to us-east" {
		t.Fatalf("unexpected move: %s", move)
	}
	produceAll(t, d.URL("us-east"), client.Message{Subject: "orders.home"})
	if r := next(t, received, "a message in the home region"); r.Subject != "orders.home" || r.Replica {
		t.Errorf("received %+v, want orders.home from its origin", r)
	}
	close(release)
	awaitCommitted(t, d, "us-east", "BILLING", "ORDERS@eu-west", 1)
	select {
	case move := <-moves:
		t.Errorf("unexpected move: %s", move)
	case r := <-received:
		t.Errorf("%s was redelivered", r.Subject)
	case <-time.After(1500 * time.Millisecond): // longer than the jitter between members
	}
}

// The failover region waits 5 s for a message in flight, and then hands it over to the home region, which delivers the
// next one. The member must not start that while its handler is still running.
func TestSlowMessageInFlightDuringFailbackIsProcessedOnce(t *testing.T) {
	t.Parallel()
	const home = "ORDERS@us-east"
	d := clienttest.Start(t, clienttest.Config{Groups: []clienttest.Group{{Name: "BILLING", Topic: "orders.>"}}})
	p := producer(t, client.ProducerConfig{URL: d.URL()})
	produce(t, p, "orders.slow")
	if _, err := p.Confirm(t.Context(), produce(t, p, "orders.next"), 2); err != nil {
		t.Fatal(err)
	}
	d.Lose("us-east")
	received, release := make(chan client.Received, 10), make(chan struct{})
	startMember(t, client.WorkConfig{URL: d.URL(), Group: "BILLING", Finish: -1}, func(ctx context.Context, r client.Received) error {
		received <- r
		select {
		case <-release:
		case <-ctx.Done():
		}
		return ctx.Err()
	})
	next(t, received, "the slow message")
	d.Return("us-east")
	awaitActiveRegion(t, d, home, "us-east")
	select {
	case r := <-received:
		t.Fatalf("%s was delivered while the handler of orders.slow was running", r.Subject)
	case <-time.After(3 * time.Second):
	}
	close(release)
	if r := next(t, received, "the next message"); r.Subject != "orders.next" || r.Replica {
		t.Errorf("received %+v, want orders.next from its origin", r)
	}
	awaitCommitted(t, d, "us-east", "BILLING", home, 2)
}
