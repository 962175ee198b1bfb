package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

var threeRegions = []geo.Region{"us-east", "eu-west", "ap-south"}

// work records the regions in which each message was processed.
type work struct {
	mu   sync.Mutex
	done map[string][]geo.Region // keyed by "stream/offset"
}

func (w *work) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.done)
}

// check checks that every offset up to last in each log was processed the given number of times.
func (w *work) check(t *testing.T, logs []geo.Region, last, times int) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	wrong := 0
	for _, origin := range logs {
		for o := 1; o <= last; o++ {
			key := fmt.Sprintf("ORDERS@%s/%d", origin, o)
			if got := w.done[key]; len(got) != times {
				if wrong++; wrong < 10 {
					t.Errorf("%s was processed in %v", key, got)
				}
			}
		}
	}
	if wrong >= 10 {
		t.Errorf("and %d more", wrong-9)
	}
}

// await waits until n messages are done. It fails if none is done for 10 s, which is less than a redelivery takes. The total time
// is not limited, because each acknowledgement is a round trip, which takes tens of milliseconds on a saturated machine.
func (w *work) await(t *testing.T, n int) {
	t.Helper()
	began := time.Now()
	for before := w.count(); before < n; before = w.count() {
		testkit.Await(t, 10*time.Second, func(context.Context) error {
			if w.count() == before {
				return fmt.Errorf("%d of %d are done", before, n)
			}
			return nil
		})
	}
	t.Logf("%d were done after %s", n, time.Since(began))
}

// join runs one plain NATS member per log in a region until leave is called.
func (w *deployment) join(region geo.Region, name string, did *work) (leave func()) {
	w.t.Helper()
	js := w.client(region)
	ctx, cancel := context.WithCancel(w.t.Context())
	var members sync.WaitGroup
	for _, origin := range w.cfgs[region].Regions {
		stream := "ORDERS@" + string(origin)
		var c jetstream.Consumer
		testkit.Await(w.t, startTimeout, func(ctx context.Context) (err error) {
			return withShortTimeout(ctx, func(ctx context.Context) error {
				c, err = js.Consumer(ctx, stream, name)
				return err
			})
		})
		members.Go(func() {
			for ctx.Err() == nil {
				batch, err := c.Fetch(50, jetstream.FetchMaxWait(500*time.Millisecond))
				if err != nil {
					continue
				}
				for m := range batch.Messages() {
					meta, err := m.Metadata()
					if err != nil || !acked(ctx, m) {
						continue
					}
					did.mu.Lock()
					key := fmt.Sprintf("%s/%d", stream, meta.Sequence.Stream)
					did.done[key] = append(did.done[key], region)
					did.mu.Unlock()
				}
			}
		})
	}
	var once sync.Once
	leave = func() { once.Do(func() { cancel(); members.Wait() }) }
	w.t.Cleanup(leave)
	return leave
}

// withShortTimeout limits a request so that it can be retried. A cluster does not reply during an election.
func withShortTimeout(ctx context.Context, ask func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return ask(ctx)
}

// acked acknowledges a message with retries, because the broker may die before it confirms.
func acked(ctx context.Context, m jetstream.Msg) bool {
	for range 3 {
		if m.DoubleAck(ctx) == nil {
			return true
		}
	}
	return false
}

// ackHalf fetches n messages of a region's log, acknowledges every second one and abandons the rest.
func (w *deployment) ackHalf(region geo.Region, name string, did *work, n int) {
	w.t.Helper()
	stream := "ORDERS@" + string(region)
	c, err := w.client(region).Consumer(w.t.Context(), stream, name)
	if err != nil {
		w.t.Fatal(err)
	}
	batch, err := c.Fetch(n)
	if err != nil {
		w.t.Fatal(err)
	}
	for m := range batch.Messages() {
		meta, err := m.Metadata()
		if err != nil {
			w.t.Fatal(err)
		}
		if meta.Sequence.Stream%2 == 1 {
			continue
		}
		if err := m.DoubleAck(w.t.Context()); err != nil {
			w.t.Fatal(err)
		}
		did.mu.Lock()
		did.done[fmt.Sprintf("%s/%d", stream, meta.Sequence.Stream)] = []geo.Region{region}
		did.mu.Unlock()
	}
}

// publishOrders publishes n messages, retrying each because the region may briefly have no master.
func (w *deployment) publishOrders(region geo.Region, n int) {
	w.t.Helper()
	js := w.client(region)
	futures := map[string]jetstream.PubAckFuture{}
	for range n {
		id := nats.NewInbox()
		future, err := js.PublishAsync("orders.created.1", []byte("x"), jetstream.WithMsgID(id), jetstream.WithStallWait(startTimeout))
		if err != nil {
			w.t.Fatal(err)
		}
		futures[id] = future
	}
	for id, future := range futures {
		select {
		case <-future.Ok():
			continue
		case <-future.Err():
		case <-time.After(5 * time.Second):
		}
		testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
			return withShortTimeout(ctx, func(ctx context.Context) error {
				_, err := js.Publish(ctx, "orders.created.1", []byte("x"), jetstream.WithMsgID(id))
				return err
			})
		})
	}
}

func (w *deployment) createGroup(region geo.Region, op api.CreateGroupRequest) (err error) {
	if op.AckWait == 0 {
		op.AckWait = time.Minute
	}
	if op.MaxAckPending = 100; op.Ordered {
		op.MaxAckPending = 1
	}
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		if _, err = w.nodes[region].Backend().CreateGroup(ctx, op, func(api.Step) {}); errors.Is(err, api.ErrNotReady) {
			return err // the group is recorded, but its consumers do not exist yet
		}
		return nil
	})
	return err
}

func TestGroupScopes(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, threeRegions...)
	once, everywhere := &work{done: map[string][]geo.Region{}}, &work{done: map[string][]geo.Region{}}
	if err := w.createGroup("eu-west", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.created.*", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	if err := w.createGroup("ap-south", api.CreateGroupRequest{Name: "CACHES", Topic: "orders.>", Scope: group.Everywhere}); err != nil {
		t.Fatal(err)
	}
	for _, region := range threeRegions {
		w.join(region, "BILLING", once)
		w.join(region, "CACHES", everywhere)
	}
	const n = 300
	for _, region := range threeRegions {
		w.publishOrders(region, n)
	}
	testkit.Await(t, time.Minute, func(context.Context) error {
		var each int
		everywhere.mu.Lock()
		for _, regions := range everywhere.done {
			each += len(regions)
		}
		everywhere.mu.Unlock()
		if once.count() < 3*n || each < 9*n {
			return fmt.Errorf("%d are processed once, %d everywhere", once.count(), each)
		}
		return nil
	})
	once.check(t, threeRegions, n, 1)
	everywhere.check(t, threeRegions, n, 3)
	for key, regions := range once.done {
		if origin := geo.Region(key[len("ORDERS@") : len(key)-len(key[slices.Index([]byte(key), '/'):])]); regions[0] != origin {
			t.Errorf("%s was processed in %v", key, regions)
		}
	}
	// Every region knows all positions.
	testkit.Await(t, 10*time.Second, func(ctx context.Context) error {
		for _, region := range threeRegions {
			all, err := w.nodes[region].Backend().Groups(ctx)
			if err != nil || len(all) != 2 || len(all[0].Parts) != 3 || len(all[1].Parts) != 9 {
				return fmt.Errorf("%s reports %+v, %v", region, all, err)
			}
			for _, part := range append(all[0].Parts, all[1].Parts...) {
				if part.Floor != n || part.Left != 0 || part.Above != 0 || len(part.Members) == 0 {
					return fmt.Errorf("%s reports %+v", region, part)
				}
			}
		}
		return nil
	})
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.paid", Scope: group.Once}); !errors.Is(err, api.ErrRefused) {
		t.Errorf("another topic: %v", err)
	}
	if _, err := w.nodes["us-east"].Backend().DeleteGroup(t.Context(), api.DeleteGroupRequest{Name: "BILLING"}, func(api.Step) {}); err != nil {
		t.Fatal(err)
	}
	for _, region := range threeRegions {
		js := w.client(region)
		testkit.Await(t, 20*time.Second, func(ctx context.Context) error {
			if _, err := js.Consumer(ctx, "ORDERS@us-east", "BILLING"); !errors.Is(err, jetstream.ErrConsumerNotFound) {
				return fmt.Errorf("%s still has the consumer: %v", region, err)
			}
			return nil
		})
	}
}

// us-east fails with messages in flight. The failover region resumes at its position, and later hands the log back.
func TestGroupFailoverAndFailback(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	w := newDeployment(t, nil, threeRegions...)
	did := &work{done: map[string][]geo.Region{}}
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	w.publishOrders("us-east", 500)
	leave := w.join("us-east", "BILLING", did)
	testkit.Await(t, time.Minute, func(context.Context) error {
		if did.count() < 500 {
			return fmt.Errorf("%d are done", did.count())
		}
		return nil
	})
	leave()
	w.publishOrders("us-east", 500)
	w.ackHalf("us-east", "BILLING", did, 100)
	w.holds("eu-west", "ORDERS@us-east", 1000)
	testkit.Await(t, 10*time.Second, func(ctx context.Context) error {
		all, _ := w.nodes["eu-west"].Backend().Groups(ctx)
		for _, part := range all[0].Parts {
			if part.Log == "ORDERS@us-east" && part.Floor == 500 && part.Above == 50 {
				return nil
			}
		}
		return fmt.Errorf("eu-west reports %+v", all)
	})
	w.stop("us-east")
	w.join("eu-west", "BILLING", did)
	w.join("ap-south", "BILLING", did)
	for _, region := range []geo.Region{"eu-west", "ap-south"} {
		w.nodes[region].Decide(states.Decision{Region: "us-east", State: states.Down, Term: 1, StandIn: "eu-west"})
	}
	did.await(t, 1000)
	did.check(t, []geo.Region{"us-east"}, 1000, 1)

	w.start("us-east")
	w.await("us-east")
	w.join("us-east", "BILLING", did)
	for _, region := range threeRegions {
		w.nodes[region].Decide(states.Decision{Region: "us-east", State: states.Up, Term: 2, StandIn: "us-east"})
	}
	testkit.Await(t, 30*time.Second, func(ctx context.Context) error {
		all, _ := w.nodes["ap-south"].Backend().Groups(ctx)
		for _, part := range all[0].Parts {
			if part.Log == "ORDERS@us-east" && part.Region == "us-east" {
				return nil
			}
		}
		return fmt.Errorf("ap-south reports %+v", all)
	})
	w.publishOrders("us-east", 300)
	did.await(t, 1300)
	did.check(t, []geo.Region{"us-east"}, 1300, 1)
	for o := 1001; o <= 1300; o++ {
		if at := did.done[fmt.Sprintf("ORDERS@us-east/%d", o)]; at[0] != "us-east" {
			t.Fatalf("%d was processed in %v after the failback", o, at)
		}
	}
}

// A group can be reset by offset or by origin time, also through a replica.
func TestGroupReset(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	did := &work{done: map[string][]geo.Region{}}
	w.publishOrders("us-east", 200)
	between := time.Now()
	w.publishOrders("us-east", 100)
	w.holds("eu-west", "ORDERS@us-east", 300)
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	w.join("us-east", "BILLING", did)
	times := func(o int) int {
		did.mu.Lock()
		defer did.mu.Unlock()
		return len(did.done[fmt.Sprintf("ORDERS@us-east/%d", o)])
	}
	await := func(o, n int) {
		t.Helper()
		testkit.Await(t, 15*time.Second, func(context.Context) error {
			if got := times(o); got != n {
				return fmt.Errorf("%d was processed %d times, not %d", o, got, n)
			}
			return nil
		})
	}
	await(300, 1)
	try := func(op api.ResetGroupRequest) (api.Outcome, error) {
		op.Name = "BILLING"
		return w.nodes["eu-west"].Backend().ResetGroup(t.Context(), op, func(api.Step) {})
	}
	reset := func(op api.ResetGroupRequest) {
		t.Helper()
		if _, err := try(op); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Await(t, 10*time.Second, func(context.Context) error { // until eu-west knows the group and the position of us-east
		if plan, err := try(api.ResetGroupRequest{Time: &between, DryRun: true}); err != nil || plan.Entries != 100 {
			return fmt.Errorf("a dry run reports %d messages, %v", plan.Entries, err)
		}
		return nil
	})
	for _, region := range []geo.Region{"begining", "us-east"} { // a typo, and a region, which scope once does not allow
		if _, err := try(api.ResetGroupRequest{Like: region}); !errors.Is(err, api.ErrBadRequest) {
			t.Errorf("reset to the position of %s: %v", region, err)
		}
	}
	reset(api.ResetGroupRequest{Time: &between})
	await(201, 2)
	await(300, 2)
	reset(api.ResetGroupRequest{Log: "ORDERS@us-east", Offset: 291})
	await(291, 3)
	await(300, 3)
	// A deleted consumer is recreated at its last known position.
	testkit.Await(t, 10*time.Second, func(ctx context.Context) error {
		all, err := w.nodes["eu-west"].Backend().Groups(ctx)
		for _, part := range all[0].Parts {
			if part.Log == "ORDERS@us-east" && part.Floor == 300 {
				return nil
			}
		}
		return fmt.Errorf("%+v, %v", all, err)
	})
	if err := w.client("us-east").DeleteConsumer(t.Context(), "ORDERS@us-east", "BILLING"); err != nil {
		t.Fatal(err)
	}
	w.publishOrders("us-east", 10)
	await(310, 1)
	for o, want := range map[int]int{1: 1, 200: 1, 201: 2, 290: 2, 291: 3, 300: 3, 301: 1} {
		if got := times(o); got != want {
			t.Errorf("%d was processed %d times, not %d", o, got, want)
		}
	}
	// Holes are not counted.
	if _, err := w.delete(geo.Range{First: 303, Last: 306}); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, time.Minute, func(context.Context) error {
		plan, err := try(api.ResetGroupRequest{Log: "ORDERS@us-east", Offset: 301, DryRun: true})
		if err != nil || plan.Entries != 6 {
			return fmt.Errorf("a dry run reports %d messages, want 6, %v", plan.Entries, err)
		}
		return nil
	})
}

// A message that members fail on is dead-lettered with its cause, is visible in all regions, and can be republished.
func TestDeadLetters(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, MaxDeliver: 2, AckWait: time.Second}); err != nil {
		t.Fatal(err)
	}
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "MOURNERS", Topic: "dead-letters.>", Scope: group.Once, MaxDeliver: 2}); !errors.Is(err, api.ErrRefused) {
		t.Errorf("a group on dead letters may dead-letter: %v", err)
	}
	w.publishOrders("us-east", 10)
	c, err := w.client("us-east").Consumer(t.Context(), "ORDERS@us-east", "BILLING")
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	given, failing := map[uint64]int{}, true
	consuming, err := c.Consume(func(m jetstream.Msg) {
		meta, err := m.Metadata()
		if err != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		given[meta.Sequence.Stream]++
		if meta.Sequence.Stream%5 == 0 && failing {
			_ = m.Nak()
			return
		}
		_ = m.Ack()
	})
	if err != nil {
		t.Fatal(err)
	}
	defer consuming.Stop()
	var letters []api.DeadLetter
	testkit.Await(t, 20*time.Second, func(ctx context.Context) error {
		if letters, err = w.nodes["eu-west"].Backend().DeadLetters(ctx, "BILLING", 10); err != nil || len(letters) != 2 {
			return fmt.Errorf("eu-west reports %+v, %v", letters, err)
		}
		return nil
	})
	if l := letters[0]; l.From != "ORDERS@us-east/5" || l.Subject != "orders.created.1" || l.Region != "us-east" || l.Log != "ORDERS-DLQ@us-east" || l.Deliveries != 2 {
		t.Errorf("%+v", l)
	}
	header := func(stream string, offset uint64, name string) string {
		s, err := w.client("us-east").Stream(t.Context(), stream)
		if err != nil {
			t.Fatal(err)
		}
		m, err := s.GetMsg(t.Context(), offset)
		if err != nil {
			t.Fatal(err)
		}
		return m.Header.Get(name)
	}
	id := header("ORDERS@us-east", 5, jetstream.MsgIDHeader)
	if got := header(letters[0].Log, uint64(letters[0].Offset), "Dead-Letter-Message-Id"); got != id || id == "" {
		t.Errorf("the producer's id %q became %q", id, got)
	}
	testkit.Await(t, 10*time.Second, func(ctx context.Context) error {
		all, err := w.nodes["eu-west"].Backend().Groups(ctx)
		for _, p := range all[0].Parts {
			if p.Log == "ORDERS@us-east" && p.Floor == 10 {
				return nil
			}
		}
		return fmt.Errorf("%+v, %v", all, err)
	})
	w.wantTrace("eu-west", id, "ORDERS@us-east/5 BILLING done in us-east (dead-lettered)", letters[0].Log+fmt.Sprintf("/%d", letters[0].Offset))
	w.wantTrace("eu-west", header("ORDERS@us-east", 4, jetstream.MsgIDHeader), "ORDERS@us-east/4 BILLING done in us-east")
	mu.Lock()
	failing = false
	mu.Unlock()
	// Dead letters remain after the group's delivery limit is removed.
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, AckWait: time.Second}); err != nil {
		t.Fatal(err)
	}
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	outcome, err := w.nodes["us-east"].Backend().RepublishDead(t.Context(), api.RepublishDeadRequest{Name: "BILLING", Region: "us-east"}, func(api.Step) {})
	if err != nil || outcome.Entries != 2 {
		t.Fatalf("%+v, %v", outcome, err)
	}
	if got := header("ORDERS@us-east", 11, "Dead-Letter-Message-Id"); got != id {
		t.Errorf("published again, %q has the producer's id %q", id, got)
	}
	testkit.Await(t, 10*time.Second, func(ctx context.Context) error {
		mu.Lock()
		defer mu.Unlock()
		left, err := w.nodes["us-east"].Backend().DeadLetters(ctx, "BILLING", 10)
		if given[11] != 1 || given[12] != 1 || len(left) > 0 || err != nil {
			return fmt.Errorf("members got %v; %d letters are left, %v", given, len(left), err)
		}
		return nil
	})
	if given[5] != 2 || given[4] != 1 {
		t.Errorf("members got %v", given)
	}
}

// createDeadLetterLog creates a group, which adds a dead-letter log at runtime with the same placement as its source
// log.
func (w *deployment) createDeadLetterLog(brokers []geo.Region, queue string) {
	w.t.Helper()
	if err := w.createGroup("eu-west", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, MaxDeliver: 5, AckWait: 5 * time.Second}); err != nil {
		w.t.Fatal(err)
	}
	w.holds("eu-west", queue, 0)
	for _, broker := range brokers {
		js := w.client(broker)
		testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
			_, err := js.Publish(ctx, "dead-letters.ORDERS.BILLING.orders.x", nil)
			return err
		})
	}
}

// Any broker executes an operation, so it must first read what the others have recorded.
func TestOperationOnAGroupSeesThoseOfOtherBrokers(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	remove := func(at int) error {
		_, err := w.nodes[brokers[at%len(brokers)]].Backend().DeleteGroup(t.Context(), api.DeleteGroupRequest{Name: "BILLING"}, ignoreSteps)
		return err
	}
	for round := range 12 {
		must.NoError(t, w.createGroup(brokers[round%len(brokers)], api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}))
		must.NoError(t, remove(round+1))
		if err := remove(round + 2); !errors.Is(err, api.ErrNotFound) {
			t.Fatalf("round %d: another broker deletes the group again: %v", round, err)
		}
	}
}

// The log's leader stops while the group is consuming.
func TestGroupSurvivesLeaderChange(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t)
	did := &work{done: map[string][]geo.Region{}}
	w.createDeadLetterLog(brokers, "ORDERS-DLQ@us-east")
	leader := w.leader("us-east-1")
	other := geo.Region("us-east-1")
	if leader == other {
		other = "us-east-2"
	}
	w.join(other, "BILLING", did)
	w.publishOrders(other, 300)
	awaitWork := func(n int) {
		t.Helper()
		testkit.Await(t, time.Minute, func(context.Context) error {
			if did.count() < n {
				return fmt.Errorf("%d of %d are done", did.count(), n)
			}
			return nil
		})
	}
	awaitWork(300)
	w.stop(leader)
	testkit.Await(t, time.Minute, func(ctx context.Context) error { // until a new leader is elected
		return withShortTimeout(ctx, func(ctx context.Context) error {
			_, err := w.client(other).Publish(ctx, "orders.created.1", nil)
			return err
		})
	})
	w.publishOrders(other, 299)
	awaitWork(600)
	testkit.Await(t, 20*time.Second, func(ctx context.Context) error {
		all, err := w.nodes["eu-west"].Backend().Groups(ctx)
		for _, part := range all[0].Parts {
			if part.Log == "ORDERS@us-east" && part.Floor >= 600 {
				return nil
			}
		}
		return fmt.Errorf("eu-west reports %+v, %v", all, err)
	})
}

// The startup delays of many new groups must not add up.
func TestManyGroupsStartConcurrently(t *testing.T) {
	t.Parallel()
	const groups = 60
	w := newDeployment(t, nil, "us-east", "eu-west")
	orders, err := w.client("us-east").Stream(t.Context(), "ORDERS@us-east")
	if err != nil {
		t.Fatal(err)
	}
	begin := func(from, to int, timeout time.Duration) (took time.Duration) {
		var making sync.WaitGroup
		for i := from; i < to; i++ {
			making.Go(func() {
				if err := w.createGroup("us-east", api.CreateGroupRequest{Name: fmt.Sprint("G-", i), Topic: "orders.>", Scope: group.Once}); err != nil {
					t.Error(err)
				}
			})
		}
		making.Wait()
		made := time.Now()
		testkit.Await(t, timeout, func(ctx context.Context) error {
			working, all := 0, orders.ListConsumers(ctx)
			for c := range all.Info() {
				if !c.Paused {
					working++
				}
			}
			if working < to {
				return fmt.Errorf("%d of %d groups may work, %v", working, to, all.Err())
			}
			return nil
		})
		return time.Since(made)
	}
	one := begin(0, 1, startTimeout) // the baseline for this machine
	begin(1, groups, max(groups*time.Second/8, 20*one))
}

// Each queue has its own consumer and position.
func TestGroupOnSeveralQueues(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].Queues = 2 }, "us-east", "eu-west")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	js := w.client("us-east")
	for i := range 100 {
		if _, err := js.Publish(t.Context(), fmt.Sprintf("orders.created.%d", i), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	done := 0
	for _, stream := range []string{"ORDERS-0@us-east", "ORDERS-1@us-east"} {
		c, err := js.Consumer(t.Context(), stream, "BILLING")
		if err != nil {
			t.Fatal(err)
		}
		batch, err := c.Fetch(100, jetstream.FetchMaxWait(3*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		for m := range batch.Messages() {
			_ = m.DoubleAck(t.Context())
			done++
		}
	}
	if done != 100 {
		t.Errorf("%d of 100 are done", done)
	}
	testkit.Await(t, 10*time.Second, func(ctx context.Context) error {
		all, err := w.nodes["eu-west"].Backend().Groups(ctx)
		known := uint64(0)
		if len(all) != 1 || len(all[0].Parts) != 4 {
			return fmt.Errorf("%+v, %v", all, err)
		}
		for _, p := range all[0].Parts {
			known += uint64(p.Floor)
		}
		if known != 100 {
			return fmt.Errorf("%+v", all[0].Parts)
		}
		return nil
	})
}

// A dead-letter log is provably new, so it opens while a region is down. The operation does not wait for that region.
func TestCreateGroupWhileRegionIsDown(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	w.awaitCaughtUp("us-east")
	w.stop("ap-south")
	delete(w.nodes, "ap-south")
	w.awaitState("ap-south", states.Down, "us-east")
	var last api.Step
	began := time.Now()
	op := api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, MaxDeliver: 2, AckWait: time.Minute, MaxAckPending: 100}
	_, err := w.nodes["us-east"].Backend().CreateGroup(t.Context(), op, func(s api.Step) {
		if strings.HasPrefix(s.Name, "create the dead-letter log") {
			last = s
		}
	})
	if err != nil || last.Done != 1 || !strings.Contains(last.Note, "ORDERS-DLQ is open in us-east; no response from ap-south") {
		t.Errorf("%v, after %v: %+v", err, time.Since(began), last)
	}
	t.Log(time.Since(began), last.Note)
}

// Members are unblocked if pausing or resuming their consumer times out halfway.
func TestInterruptedPauseDoesNotBlockMembers(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		c, err := w.client("us-east").Consumer(ctx, "ORDERS@us-east", "BILLING")
		if err == nil && c.CachedInfo().Paused {
			err = errors.New("the group does not work yet")
		}
		return err
	})
	if err := w.nodes["us-east"].HalfPause(geo.CommitLog{Log: "ORDERS", Origin: "us-east", Queue: geo.SoleQueue}, "BILLING"); err != nil {
		t.Fatal(err)
	}
	w.publish(w.client("us-east"), 10)
	did := &work{done: map[string][]geo.Region{}}
	w.join("us-east", "BILLING", did)
	testkit.Await(t, 20*time.Second, func(context.Context) error {
		if n := did.count(); n < 10 {
			return fmt.Errorf("%d of 10 entries are done", n)
		}
		return nil
	})
	did.check(t, []geo.Region{"us-east"}, 10, 1)
}

// The clients fail back to us-east before the assignment does. The status reports the stalled group.
func TestStalledGroupIsReportedBeforeFailback(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, threeRegions...)
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	for _, region := range threeRegions {
		w.nodes[region].Decide(states.Decision{Region: "us-east", State: states.Returning, Term: 1, StandIn: "eu-west"})
	}
	w.join("us-east", "BILLING", &work{done: map[string][]geo.Region{}})
	testkit.Await(t, 20*time.Second, func(ctx context.Context) error {
		if _, err := w.client("us-east").Publish(ctx, "orders.created.1", nil); err != nil {
			return err
		}
		found := w.nodes["eu-west"].Backend().Local().Findings
		for _, f := range found {
			if f.Log == "ORDERS@us-east" && strings.Contains(f.Text, "BILLING is stalled") {
				return nil
			}
		}
		return fmt.Errorf("eu-west finds %+v", found)
	})
}
