package broker

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/consume/consumers"
	"geomq/broker/consume/cursors"
	"geomq/broker/consume/virtual"
	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// testNode implements cursors.Reasons.
type testNode struct {
	emptyCatalog
	deleted atomic.Uint64 // the offset that has a reason for being absent
}

func (n *testNode) Explained(context.Context, geo.CommitLog) (geo.Ranges, error) {
	return geo.RangesOf([]geo.Offset{geo.Offset(n.deleted.Load())}), nil
}

// groupRegion is a region with the log ORDERS and the running cursor BILLING.
type groupRegion struct {
	t       *testing.T
	node    *testNode
	brokers []*Broker
	log     *CommitLog
	js      jetstream.JetStream // at the first broker
}

func openGroupRegion(t *testing.T, clustered bool) *groupRegion {
	node := &testNode{}
	return openGroupRegionOf(t, clustered, node, node)
}

// openLogRegion returns a groupRegion without the cursor.
func openLogRegion(t *testing.T, clustered bool, catalog virtual.Catalog) *groupRegion {
	r := &groupRegion{t: t}
	cfgs := []Config{testConfig(t, "us-east")}
	if clustered {
		cfgs = clusterConfigs(t)
	}
	for i := range cfgs {
		cfgs[i].Catalog = catalog
	}
	r.brokers = openBrokers(t, cfgs)
	var err error
	for _, b := range slices.Backward(r.brokers) {
		r.log, err = b.OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}, Replicas: len(cfgs)})
		must.NoError(r.t, err)
	}
	r.js, err = testkit.JetStream(connect(t, r.brokers[0], nats.MaxReconnects(-1), nats.ReconnectWait(10*time.Millisecond)))
	must.NoError(r.t, err)
	return r
}

func openGroupRegionOf(t *testing.T, clustered bool, node *testNode, catalog virtual.Catalog) *groupRegion {
	r := openLogRegion(t, clustered, catalog)
	r.node = node
	cfg := billing
	cfg.AckWait = time.Hour
	await(t, func() bool { return errOf(r.log.MakeConsumer(deadline(t), cfg)) == nil })
	await(t, func() bool {
		return errors.Join(r.log.MarkConsumer(deadline(t), cfg.Name, consumers.Marks{Life: 3, Turn: 4}), r.log.ResumeConsumer(deadline(t), cfg.Name)) == nil
	})
	return r
}

func (r *groupRegion) await(condition func(consumers.Consumer) bool) {
	r.t.Helper()
	testkit.Await(r.t, time.Minute, func(ctx context.Context) error {
		if c, err := r.log.Consumer(ctx, billing.Name); err != nil || !condition(c) {
			return fmt.Errorf("the consumer is %+v: %v", c, err)
		}
		return nil
	})
}

func (r *groupRegion) publish(offsets ...uint64) {
	for _, offset := range offsets {
		await(r.t, func() bool {
			ctx, cancel := context.WithTimeout(r.t.Context(), 2*time.Second)
			defer cancel()
			_, err := r.js.Publish(ctx, "orders.a", nil, jetstream.WithMsgID(fmt.Sprint(offset)))
			return err == nil
		})
	}
}

// consume starts a member that misses a heartbeat, and pulls again by itself, only after a minute.
func (r *groupRegion) consume() <-chan jetstream.Msg {
	c, err := r.js.Consumer(deadline(r.t), orders.Stream(), billing.Name)
	must.NoError(r.t, err)
	messages := make(chan jetstream.Msg, 100)
	consuming, err := c.Consume(func(m jetstream.Msg) { messages <- m }, jetstream.PullExpiry(time.Hour), jetstream.PullHeartbeat(30*time.Second))
	must.NoError(r.t, err)
	r.t.Cleanup(consuming.Stop)
	return messages
}

func (r *groupRegion) expect(messages <-chan jetstream.Msg, offset, deliveries uint64) jetstream.Msg {
	r.t.Helper()
	select {
	case m := <-messages:
		if meta, _ := m.Metadata(); meta.Sequence.Stream != offset || meta.NumDelivered != deliveries {
			r.t.Fatalf("received %+v, want delivery %d of offset %d", meta, deliveries, offset)
		}
		return m
	case <-time.After(testkit.RequestTimeout):
		r.t.Fatalf("delivery %d of offset %d has not arrived", deliveries, offset)
		return nil
	}
}

// leavePending has the member acknowledge offset 2, and hold offset 1 in its second delivery.
func (r *groupRegion) leavePending(messages <-chan jetstream.Msg) (jetstream.Msg, group.Pending) {
	r.publish(1)
	must.NoError(r.t, r.expect(messages, 1, 1).Nak())
	held := r.expect(messages, 1, 2)
	r.publish(2)
	must.NoError(r.t, r.expect(messages, 2, 1).DoubleAck(deadline(r.t)))
	return held, r.onlyPending()
}

func (r *groupRegion) onlyPending() group.Pending {
	r.t.Helper()
	var state group.Snapshot
	testkit.Await(r.t, time.Minute, func(ctx context.Context) (err error) {
		state, err = r.log.SnapshotConsumer(ctx, billing.Name)
		return err
	})
	if len(state.Pending) != 1 {
		r.t.Fatalf("the state is %+v", state)
	}
	return state.Pending[0]
}

func (r *groupRegion) checkPending(want group.Pending) {
	r.t.Helper()
	if got := r.onlyPending(); got.Deliveries != want.Deliveries || got.Since.Sub(want.Since).Abs() > time.Millisecond {
		r.t.Errorf("the pending message is %+v, want %+v", got, want)
	}
}

func TestCursorSurvivesTheLossOfItsLeader(t *testing.T) {
	t.Parallel()
	r := openGroupRegion(t, true)
	leader := r.brokers[1]
	await(t, func() bool {
		_, serves := leader.consumers.Cursors().Count(orders)
		if !serves && !leader.store.Leads(orders) {
			_ = leader.TakeLead(deadline(t), orders) // it is retried
		}
		return serves
	})
	messages := r.consume()
	held, pending := r.leavePending(messages)
	leader.server().Shutdown() // the cursors cannot write any more
	r.publish(3)
	must.NoError(r.t, r.expect(messages, 3, 1).DoubleAck(deadline(t)))
	r.checkPending(pending)
	must.NoError(r.t, held.Nak())
	r.expect(messages, 1, 3)
}

func TestHandOverKeepsAcknowledgementsOfCursors(t *testing.T) {
	t.Parallel()
	r := openGroupRegion(t, true)
	messages := r.consume()
	var inFlight []jetstream.Msg
	for offset := uint64(1); offset <= 300; offset++ {
		r.publish(offset)
		inFlight = append(inFlight, r.expect(messages, offset, 1))
	}
	var acking sync.WaitGroup
	acking.Go(func() {
		for _, m := range inFlight {
			_ = m.Ack() // a lost one fails the test
			time.Sleep(2 * time.Millisecond)
		}
	})
	for _, b := range slices.Concat(r.brokers, r.brokers) {
		await(t, func() bool {
			return b.HandOver(deadline(t), func(string) bool { return true }, func(int, int) {}) == nil
		})
	}
	acking.Wait()
	r.await(func(c consumers.Consumer) bool { return c.Open == 0 && c.Deliveries == 300 })
}

func TestCursorWaitsAtAnOffsetThatIsMissingWithoutAReason(t *testing.T) {
	t.Parallel()
	r := openGroupRegion(t, false)
	r.publish(1, 2, 3)
	must.NoError(r.t, r.log.DeleteEntries(deadline(t), []geo.Offset{2}))
	messages := r.consume()
	r.expect(messages, 1, 1)
	r.await(func(c consumers.Consumer) bool { return c.Unreadable == 2 && c.Delivered == 1 })
	r.node.deleted.Store(2)
	r.expect(messages, 3, 1)
}

func TestMessageChangesOnlyMatchingCursors(t *testing.T) {
	t.Parallel()
	r := openGroupRegion(t, false)
	must.NoError(r.t, errOf(r.log.MakeConsumer(deadline(t), consumers.Config{Name: "REFUNDS", Topic: "orders.refunded"})))
	must.NoError(r.t, r.log.ResumeConsumer(deadline(t), "REFUNDS"))
	matching, other := r.log.AckedStamp(billing.Name), r.log.AckedStamp("REFUNDS")
	r.publish(1)
	if r.log.AckedStamp(billing.Name) == matching || r.log.AckedStamp("REFUNDS") != other {
		t.Error("the message must change the stamp of BILLING, and not that of REFUNDS")
	}
}

// startCursor creates a running cursor, or changes its filter.
func (r *groupRegion) startCursor(name string, topic geo.Topic) jetstream.Consumer {
	must.NoError(r.t, errOf(r.log.MakeConsumer(deadline(r.t), consumers.Config{Name: name, Topic: topic, AckWait: time.Hour})))
	must.NoError(r.t, r.log.ResumeConsumer(deadline(r.t), name))
	return must.Get(r.js.Consumer(deadline(r.t), orders.Stream(), name))(r.t)
}

func (r *groupRegion) expectSubject(c jetstream.Consumer, subject string) {
	r.t.Helper()
	if m := must.Get(c.Next(jetstream.FetchMaxWait(testkit.RequestTimeout)))(r.t); m.Subject() != subject {
		r.t.Fatalf("received %s, want %s", m.Subject(), subject)
	}
}

func TestCursorTakesWildcardsInStoredSubjectsLiterally(t *testing.T) {
	t.Parallel()
	r := openGroupRegion(t, false)
	for _, subject := range []string{"orders.*.paid", "orders.>", "orders.acme.paid"} {
		must.NoError(t, errOf(r.js.Publish(deadline(t), subject, nil)))
	}
	r.expectSubject(r.startCursor("ACME", "orders.acme.paid"), "orders.acme.paid")
	all := r.startCursor("ALL", "orders.>")
	r.expectSubject(all, "orders.*.paid")
	r.expectSubject(all, "orders.>")
}

func TestClientsSeeCursorsBesideTheirOwnConsumers(t *testing.T) {
	t.Parallel()
	r := openGroupRegion(t, true)
	_, err := r.js.CreateConsumer(deadline(t), orders.Stream(), jetstream.ConsumerConfig{Durable: "own"})
	must.NoError(r.t, err)
	for _, b := range r.brokers {
		js, err := testkit.JetStream(connect(t, b))
		must.NoError(r.t, err)
		testkit.Await(t, time.Minute, func(ctx context.Context) error {
			stream, err := js.Stream(ctx, orders.Stream())
			if err != nil {
				return err
			}
			var names []string
			for name := range stream.ConsumerNames(ctx).Name() {
				names = append(names, name)
			}
			for info := range stream.ListConsumers(ctx).Info() {
				names = append(names, info.Name)
			}
			if n := stream.CachedInfo().State.Consumers; n != 2 || fmt.Sprint(names) != "[BILLING own BILLING own]" {
				return fmt.Errorf("%s counts %d consumers, and lists %v", b.Name(), n, names)
			}
			page := httptest.NewRecorder()
			b.Monitoring().ServeHTTP(page, httptest.NewRequest("GET", "/jsz?consumers=true", nil))
			if !strings.Contains(page.Body.String(), `"name": "BILLING"`) {
				return fmt.Errorf("/jsz of %s is %s", b.Name(), page.Body)
			}
			return nil
		})
		m, err := js.Conn().Request(jsapi.Prefix+jsapi.NextEndpoint+orders.Stream()+".own", []byte(`{"expires":200000000}`), testkit.RequestTimeout)
		if err != nil || m.Header.Get("Status") != "408" {
			t.Errorf("pulling from the client's consumer: %v, %v", m, err)
		}
		_, err = js.Conn().Request(jsapi.Prefix+jsapi.NextEndpoint+orders.Stream()+".absent", nil, testkit.RequestTimeout)
		if !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("pulling from a consumer that does not exist: %v", err)
		}
	}
}

// A client reconnects before geomq has subscribed to the requests that it redirects.
func TestStartingBrokerHoldsConsumerRequests(t *testing.T) {
	t.Parallel()
	r := openGroupRegion(t, false)
	results := make(chan error, 10)
	lookUp := func(nc *nats.Conn) {
		_, err := nc.Request(jsapi.Prefix+"CONSUMER.INFO."+orders.Stream()+"."+billing.Name, nil, testkit.RequestTimeout)
		results <- err
	}
	connect(t, r.brokers[0], nats.MaxReconnects(-1), nats.ReconnectWait(time.Millisecond), nats.ReconnectJitter(0, 0), nats.ReconnectHandler(lookUp))
	for range 3 {
		must.NoError(r.t, r.brokers[0].Restart(deadline(t)))
		must.NoError(r.t, <-results)
	}
}

func TestPipelinedChangesAreStored(t *testing.T) {
	t.Parallel()
	r := openGroupRegion(t, false)
	const changes = 1000
	for turn := range uint64(changes) {
		must.NoError(r.t, r.log.MarkConsumer(cursors.BeginPipeline(t.Context()), billing.Name, consumers.Marks{Life: 1, Turn: turn + 1}))
	}
	must.NoError(r.t, r.log.PauseConsumer(deadline(t), billing.Name)) // it waits for the earlier changes
	must.NoError(r.t, r.brokers[0].Restart(deadline(t)))
	r.await(func(c consumers.Consumer) bool { return c.Marks.Turn == changes })

}

// The next leader may not have the new position. It would deliver from the old one if it accepted the rest of the pipeline.
func TestPipelineDoesNotContinueAtTheNextLeader(t *testing.T) {
	t.Parallel()
	r := openGroupRegion(t, false)
	r.publish(1)
	must.NoError(r.t, r.log.PauseConsumer(deadline(t), billing.Name))
	ctx := cursors.BeginPipeline(deadline(t))
	must.NoError(r.t, resetConsumer(ctx, r.log, billing.Name, 1))
	must.NoError(r.t, r.brokers[0].Restart(deadline(t)))
	if err := r.log.ResumeConsumer(ctx, billing.Name); !errors.Is(err, cursors.ErrPipelineBroken) {
		t.Errorf("resuming after the restart: %v", err)
	}
	r.await(func(c consumers.Consumer) bool { return c.Paused })
}

func TestCursorPassesOtherTopicsOnlyWhileAMemberPulls(t *testing.T) {
	t.Parallel()
	r := openGroupRegion(t, false)
	r.startCursor("STOPPED", "orders.created")
	pulling := r.startCursor("PULLING", "orders.created")
	const count = 5000
	must.NoError(t, errOf(r.js.Publish(deadline(t), "orders.paid.first", nil)))
	for range count - 1 {
		must.NoError(t, errOf(r.js.Publish(deadline(t), "orders.paid.later", nil)))
	}
	defer must.Get(pulling.Consume(func(jetstream.Msg) {}))(t).Stop()
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		if c, err := r.log.Consumer(ctx, "PULLING"); err != nil || c.Delivered != count {
			return fmt.Errorf("the consumer with a member is %+v: %v", c, err)
		}
		return nil
	})
	r.publish(count + 1)
	r.expectSubject(r.startCursor("STOPPED", "orders.>"), "orders.paid.first")
}
