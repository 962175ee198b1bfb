package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/cluster"
	"geomq/broker/log/logdef"
	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// openClusterWithOrders starts a cluster whose brokers have all opened the log orders.
func openClusterWithOrders(t *testing.T) []*Broker {
	t.Helper()
	brokers := openCluster(t)
	for _, b := range brokers {
		if _, err := b.OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}, Replicas: 3}); err != nil {
			t.Fatal(err)
		}
	}
	return brokers
}

// Each broker has a producer and a member. The brokers hand over their leaderships in turn.
func TestHandOverAnswersEveryPublishAndAck(t *testing.T) {
	t.Parallel()
	brokers := openClusterWithOrders(t)
	var acknowledged atomic.Uint64
	var consumer jetstream.Consumer
	var producers sync.WaitGroup
	producing, stop := context.WithCancel(t.Context())
	defer producers.Wait()
	defer stop()
	for _, b := range brokers {
		js, err := testkit.JetStream(connect(t, b))
		if err != nil {
			t.Fatal(err)
		}
		await(t, func() bool {
			consumer, err = js.CreateOrUpdateConsumer(t.Context(), orders.Stream(), jetstream.ConsumerConfig{Durable: "billing", AckWait: time.Hour})
			return err == nil
		})
		// The member takes a while, so that it acknowledges messages during a transfer. It soon repeats a pull that was lost.
		consuming, err := consumer.Consume(func(m jetstream.Msg) {
			time.AfterFunc(20*time.Millisecond, func() { _ = m.Ack() }) // a lost one fails the test
		}, jetstream.PullExpiry(time.Second))
		if err != nil {
			t.Fatal(err)
		}
		defer consuming.Stop()
		producers.Go(func() {
			for sys.Sleep(producing, 2*time.Millisecond) {
				_, err := js.Publish(deadline(t), "orders.a", nil, jetstream.WithRetryAttempts(0))
				if err == nil {
					acknowledged.Add(1)
				} else if !errors.Is(err, jetstream.ErrNoStreamResponse) {
					t.Errorf("a publish at %s: %v", b.Name(), err)
				}
			}
		})
	}

	for _, b := range slices.Concat(brokers, brokers) {
		before := acknowledged.Load()
		await(t, func() bool { return acknowledged.Load() > before+30 || t.Failed() })
		handOverAll(t, b)
	}
	stop()
	producers.Wait()

	var info *jetstream.ConsumerInfo
	defer func() { t.Logf("%d publishes were acknowledged, and the consumer has %+v", acknowledged.Load(), info) }()
	await(t, func() bool {
		info, _ = consumer.Info(t.Context()) // nil after an error
		return info != nil && info.NumPending == 0 && info.NumAckPending == 0
	})
	if info.Delivered.Stream != acknowledged.Load() {
		t.Error("a message that was refused has been stored")
	}
}

// A follower has matched a publish with the leader's subscription, and is preempted before it routes the message. The
// leader withdraws that subscription meanwhile.
func TestHandOverStoresAPublishThatIsRoutedLate(t *testing.T) {
	t.Parallel()
	brokers := openClusterWithOrders(t)
	// A busy machine can prolong the preemption beyond what a transfer allows for.
	var err error
	for range 5 {
		var leader int
		await(t, func() bool {
			leader = slices.IndexFunc(brokers, func(b *Broker) bool { return b.store.Leads(orders) })
			return leader >= 0
		})
		err = publishAcrossHandOver(t, brokers[leader], brokers[(leader+1)%len(brokers)])
		if err == nil {
			return
		}
	}
	t.Fatal(err)
}

// publishAcrossHandOver publishes at follower, which routes the message 10 ms after leader has withdrawn its subscription.
func publishAcrossHandOver(t *testing.T, leader, follower *Broker) error {
	app, err := follower.server().LookupAccount(datadir.AppAccount)
	if err != nil {
		t.Fatal(err)
	}
	js, err := testkit.JetStream(connect(t, follower))
	if err != nil {
		t.Fatal(err)
	}
	subscribed := func() bool { return app.SubscriptionInterest("orders.other") }
	await(t, subscribed)
	probe := connect(t, follower)
	subscribed = func() bool {
		_, err := probe.Request("orders.other", nil, time.Second)
		return !errors.Is(err, nats.ErrNoResponders)
	}

	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	handedOver := make(chan struct{})
	// The server calls local subscribers before it routes a message.
	unsubscribe, err := private.Subscribe(app, "orders.late", func(_, _, _, _ []byte) {
		go func() {
			defer close(handedOver)
			_ = leader.HandOver(ctx, func(string) bool { return true }, func(int, int) {}) // the others may have to catch up
		}()
		sys.Poll(ctx, time.Millisecond, func() bool { return !subscribed() })
		sys.Sleep(ctx, 10*time.Millisecond)
	})
	if err != nil {
		t.Fatal(err)
	}
	defer unsubscribe()
	_, err = js.Publish(ctx, "orders.late", nil, jetstream.WithRetryAttempts(0))
	select {
	case <-handedOver:
	case <-deadline(t).Done():
		t.Fatalf("the handover did not end; the publish returned %v", err)
	}
	return err
}

// A client reconnects as soon as a restarted server listens, which is before geomq has subscribed to pull requests.
func TestStartingBrokerHoldsPullRequests(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	cfg.Groups = []string{"shipping"} // with a group, all pull requests pass through geomq
	b := openBroker(t, cfg)
	if _, err := b.OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}}); err != nil {
		t.Fatal(err)
	}
	results := make(chan error, 100)
	// A held request may be served twice. Its second reply must not count for the next restart.
	pull := func(nc *nats.Conn) {
		m, err := nc.Request("$JS.API.CONSUMER.MSG.NEXT."+orders.Stream()+".billing", []byte(`{"no_wait":true}`), testkit.RequestTimeout)
		if err == nil && m.Header.Get("Status") != "404" {
			err = fmt.Errorf("the reply has the status %s", m.Header.Get("Status"))
		}
		results <- err
	}
	nc := connect(t, b, nats.MaxReconnects(-1), nats.ReconnectWait(time.Millisecond), nats.ReconnectJitter(0, 0), nats.ReconnectHandler(pull))
	js, err := testkit.JetStream(nc)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateConsumer(deadline(t), orders.Stream(), jetstream.ConsumerConfig{Durable: "billing"}); err != nil {
		t.Fatal(err)
	}
	// The cursors look for their logs periodically, so also when the store has started and the next server has not.
	ctx, stop := context.WithCancel(t.Context())
	var discovering sync.WaitGroup
	defer discovering.Wait()
	defer stop()
	discovering.Go(func() {
		for sys.Sleep(ctx, 100*time.Microsecond) {
			b.consumers.Cursors().Discover()
		}
	})
	for range 3 {
		if err := b.Restart(deadline(t)); err != nil {
			t.Fatal(err)
		}
		select {
		case err := <-results:
			if err != nil {
				t.Fatal(err)
			}
		case <-deadline(t).Done():
			t.Fatal("the pull request was not answered")
		}
	}
}

// A drain and the balancer hand over at the same time. Only a leader answers a request to step down, so the second
// request may get no answer.
func TestConcurrentHandOversEnd(t *testing.T) {
	t.Parallel()
	brokers := openCluster(t)
	for range 3 {
		var leader *Broker
		await(t, func() bool {
			i := slices.IndexFunc(brokers, func(b *Broker) bool { return b.server().JetStreamIsLeader() })
			if i >= 0 {
				leader = brokers[i]
			}
			return i >= 0
		})
		ctx := deadline(t)
		var handOvers sync.WaitGroup
		for range 8 {
			handOvers.Go(func() {
				_ = leader.HandOver(ctx, func(string) bool { return true }, func(int, int) {}) // callers retry
			})
		}
		handOvers.Wait()
		if ctx.Err() != nil {
			t.Fatal("a handover ended only with its context")
		}
	}
}

func TestHandOverMovesTheLeadersOfClientsStreams(t *testing.T) {
	t.Parallel()
	brokers := openCluster(t)
	js := must.Get(testkit.JetStream(connect(t, brokers[0])))(t)
	stream := must.Get(js.CreateStream(deadline(t), jetstream.StreamConfig{Name: "OWN", Replicas: 3}))(t)
	consumer := must.Get(stream.CreateConsumer(deadline(t), jetstream.ConsumerConfig{Durable: "billing"}))(t)
	for i, b := range brokers {
		successor := brokers[(i+1)%len(brokers)].Name()
		testkit.Await(t, time.Minute, func(ctx context.Context) error {
			if err := b.HandOver(ctx, func(broker string) bool { return broker == successor }, func(int, int) {}); err != nil {
				return err
			}
			streamInfo, streamErr := stream.Info(ctx)
			consumerInfo, consumerErr := consumer.Info(ctx)
			if err := errors.Join(streamErr, consumerErr); err != nil {
				return err
			}
			if leaders := []string{streamInfo.Cluster.Leader, consumerInfo.Cluster.Leader}; slices.Contains(leaders, b.Name()) || slices.Contains(leaders, "") {
				return fmt.Errorf("after the handover of %s, the leaders are %q", b.Name(), leaders)
			}
			return nil
		})
	}
}

// handOverAll returns once b has handed over everything that it leads.
func handOverAll(t *testing.T, b *Broker) {
	t.Helper()
	await(t, func() bool {
		err := b.HandOver(deadline(t), func(string) bool { return true }, func(int, int) {})
		if err != nil && !errors.Is(err, cluster.ErrStillLeads) {
			t.Fatal(err)
		}
		return err == nil
	})
}
