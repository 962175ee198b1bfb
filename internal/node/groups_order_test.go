package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// orderRecorder processes numbered messages and records their order.
type orderRecorder struct {
	mu      sync.Mutex
	worked  []int
	blockAt int // this message blocks until resume is closed
	resume  chan struct{}
}

// startMember runs a member on a log in a region until the test ends.
func (c *orderRecorder) startMember(w *deployment, region geo.Region, stream string) {
	w.t.Helper()
	var consumer jetstream.Consumer
	testkit.Await(w.t, startTimeout, func(ctx context.Context) (err error) {
		consumer, err = w.client(region).Consumer(ctx, stream, "LEDGER")
		return err
	})
	ctx, cancel := context.WithCancel(w.t.Context())
	var working sync.WaitGroup
	w.t.Cleanup(func() { cancel(); working.Wait() })
	working.Go(func() {
		consumeUntilDone(ctx, consumer, func(m jetstream.Msg) {
			n, _ := strconv.Atoi(string(m.Data())) // the test publishes only numbers
			if n == c.blockAt {
				select {
				case <-c.resume:
				case <-ctx.Done():
				}
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			if m.DoubleAck(ctx) == nil {
				c.worked = append(c.worked, n)
			}
		})
	})
}

// await waits until last messages are processed.
func (c *orderRecorder) await(t *testing.T, last int) {
	t.Helper()
	testkit.Await(t, startTimeout, func(context.Context) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.worked) < last {
			return fmt.Errorf("done are %v", c.worked)
		}
		return nil
	})
}

// awaitInOrder waits until last messages are processed, and checks their order.
func (c *orderRecorder) awaitInOrder(t *testing.T, last int) {
	t.Helper()
	c.await(t, last)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.worked) != last || !slices.IsSorted(c.worked) {
		t.Fatalf("want %d messages in order, got %v", last, c.worked)
	}
}

func numbers(first, last int) (all []string) {
	for n := first; n <= last; n++ {
		all = append(all, strconv.Itoa(n))
	}
	return all
}

// A producer fails over to eu-west and back to us-east, each time leaving a backlog. An ordered group keeps the order.
func TestOrderedGroupAcrossFailoverAndFailback(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "LEDGER", Topic: "orders.created.*", Scope: group.Once, Ordered: true}); err != nil {
		t.Fatal(err)
	}
	w.send("us-east", numbers(1, 20))
	w.holds("eu-west", "ORDERS@us-east", 20)
	w.awaitPart("eu-west", "ORDERS@us-east", func(api.GroupPart) bool { return true })
	w.stop("us-east")
	w.nodes["eu-west"].Decide(states.Decision{Region: "us-east", State: states.Down, Term: 1, StandIn: "eu-west"})
	w.send("eu-west", numbers(21, 40))
	c := &orderRecorder{blockAt: 41, resume: make(chan struct{})}
	w.awaitPart("eu-west", "ORDERS@eu-west", func(p api.GroupPart) bool { return p.WaitsFor == "ORDERS@us-east" })
	c.startMember(w, "eu-west", "ORDERS@eu-west")
	c.startMember(w, "eu-west", "ORDERS@us-east")
	c.awaitInOrder(t, 40)

	w.send("eu-west", numbers(41, 60))
	w.start("us-east")
	w.await("us-east")
	c.startMember(w, "us-east", "ORDERS@us-east")
	for _, region := range []geo.Region{"eu-west", "us-east"} {
		w.nodes[region].Decide(states.Decision{Region: "us-east", State: states.Up, Term: 2, StandIn: "us-east"})
	}
	w.awaitPart("us-east", "ORDERS@us-east", func(p api.GroupPart) bool { return p.WaitsFor == "ORDERS@eu-west" })
	w.send("us-east", numbers(61, 80))
	close(c.resume)
	c.awaitInOrder(t, 80)
}

// The last message before a failover is replicated only after the group has processed its retry. Skipping it moves the group to
// the point where it must wait for the failover region's backlog.
func TestOrderedGroupWaitsAfterSkippingADuplicate(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	must.Get(0, w.createGroup("us-east", api.CreateGroupRequest{Name: "LEDGER", Topic: "orders.created.*", Scope: group.Once, Ordered: true}))(t)
	w.send("us-east", numbers(1, 9))
	w.holds("eu-west", "ORDERS@us-east", 9)
	w.awaitPart("eu-west", "ORDERS@us-east", func(api.GroupPart) bool { return true })
	w.pause("eu-west")
	w.send("us-east", numbers(10, 10))
	w.stop("us-east")
	w.resume("eu-west")
	w.nodes["eu-west"].Decide(states.Decision{Region: "us-east", State: states.Down, Term: 1, StandIn: "eu-west"})
	w.awaitPart("eu-west", "ORDERS@eu-west", func(p api.GroupPart) bool { return p.WaitsFor == "ORDERS@us-east" })
	w.send("eu-west", numbers(10, 10))
	c := &orderRecorder{blockAt: 11, resume: make(chan struct{})}
	c.startMember(w, "eu-west", "ORDERS")
	c.awaitInOrder(t, 10)

	// While the group is paused, it skips no duplicates.
	west := w.client("eu-west")
	must.Get(west.PauseConsumer(t.Context(), "ORDERS", "LEDGER", time.Now().Add(time.Hour)))(t)
	w.send("eu-west", numbers(11, 20))
	w.start("us-east")
	w.await("us-east")
	w.holds("eu-west", "ORDERS@us-east", 10)
	w.holds("us-east", "ORDERS@eu-west", 11)
	c.startMember(w, "us-east", "ORDERS@us-east")
	for _, region := range []geo.Region{"eu-west", "us-east"} {
		w.nodes[region].Decide(states.Decision{Region: "us-east", State: states.Up, Term: 2, StandIn: "us-east"})
	}
	w.awaitPart("eu-west", "ORDERS@us-east", func(p api.GroupPart) bool { return p.Region == "us-east" })
	w.send("us-east", numbers(21, 30))
	must.Get(west.ResumeConsumer(t.Context(), "ORDERS", "LEDGER"))(t)
	w.awaitPart("us-east", "ORDERS@us-east", func(p api.GroupPart) bool { return p.WaitsFor == "ORDERS@eu-west" })
	close(c.resume)
	c.awaitInOrder(t, 30)
}

// The members run in a third region, so the logs stay assigned there. They are blocked until after the failback.
func TestOrderedGroupWithMembersInAThirdRegion(t *testing.T) {
	t.Parallel()
	checkBacklogKeepsItsOrder(t, func(w *deployment) error {
		return w.createGroup("us-east", api.CreateGroupRequest{Name: "LEDGER", Topic: "orders.created.*", Scope: group.Once, Ordered: true})
	})
}

// The group of an orderly RocketMQ consumer has several messages in flight. They must not reach past the failback.
func TestOrderedGroupWithAWindowStopsAtTheFailback(t *testing.T) {
	t.Parallel()
	checkBacklogKeepsItsOrder(t, func(w *deployment) error {
		_, err := w.client("ap-south").CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{
			Durable: "LEDGER", FilterSubject: "orders.created.*", MaxAckPending: 8, Metadata: map[string]string{group.OrderedMetadata: "true"},
		})
		return err
	})
}

// awaitFailback fails back to us-east, and retries while that is refused.
func (w *deployment) awaitFailback() {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		_, err := w.nodes["us-east"].Backend().Failback(ctx, api.FailbackRequest{Region: "us-east"}, ignoreSteps)
		return err
	})
	w.awaitState("us-east", states.Up, "us-east")
}

// checkBacklogKeepsItsOrder drains us-east and fails back, while the member of the group LEDGER is blocked in ap-south.
func checkBacklogKeepsItsOrder(t *testing.T, createGroup func(*deployment) error) {
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	if err := createGroup(w); err != nil {
		t.Fatal(err)
	}
	c := &orderRecorder{blockAt: 2, resume: make(chan struct{})}
	c.startMember(w, "ap-south", "ORDERS")
	w.send("us-east", numbers(1, 10))
	c.awaitInOrder(t, 1)

	w.drainUSEast()
	w.send("eu-west", numbers(11, 20))
	w.awaitPart("eu-west", "ORDERS@eu-west", func(p api.GroupPart) bool { return p.WaitsFor == "ORDERS@us-east" })
	w.awaitFailback()
	w.send("us-east", numbers(21, 30))
	w.holds("ap-south", "ORDERS@us-east", 20)
	close(c.resume)
	c.awaitInOrder(t, 30)
}

// The last message before a failover is deleted, so the group can never process it. It must neither wait for that, nor run past the boundary.
func TestOrderedGroupPassesADeletedBoundary(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "LEDGER", Topic: "orders.created.*", Scope: group.Once, Ordered: true}); err != nil {
		t.Fatal(err)
	}
	w.send("us-east", numbers(1, 10))
	w.drainUSEast()
	w.send("eu-west", numbers(11, 20))
	w.awaitPart("eu-west", "ORDERS@eu-west", func(p api.GroupPart) bool { return p.WaitsFor == "ORDERS@us-east" })
	if _, err := w.delete(geo.Range{First: 10, Last: 10}); err != nil {
		t.Fatal(err)
	}

	w.awaitFailback()
	w.send("us-east", numbers(21, 30))
	w.holds("ap-south", "ORDERS@us-east", 20)

	// A member stops just before the deleted message, so the group's position stays there for a while.
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		consumer, err := w.client("ap-south").Consumer(ctx, "ORDERS@us-east", "LEDGER")
		for err == nil {
			var m jetstream.Msg
			if m, err = consumer.Next(jetstream.FetchMaxWait(time.Second)); err != nil {
				break
			}
			if err = m.DoubleAck(ctx); err == nil && string(m.Data()) == "9" {
				return nil
			}
		}
		return err
	})
	w.awaitPart("us-east", "ORDERS@us-east", func(p api.GroupPart) bool { return p.Floor >= 9 })

	c := &orderRecorder{worked: []int{1, 2, 3, 4, 5, 6, 7, 8, 9}, blockAt: 12, resume: make(chan struct{})}
	c.startMember(w, "ap-south", "ORDERS")
	c.awaitInOrder(t, 10)
	w.awaitPart("ap-south", "ORDERS@us-east", func(p api.GroupPart) bool { return p.WaitsFor == "ORDERS@eu-west" })
	close(c.resume)
	c.awaitInOrder(t, 29)
}

// Without a key, related messages would be spread over several queues.
func TestOrderedGroupRequiresKey(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].Queues = 2 }, "us-east")
	op := api.CreateGroupRequest{Name: "LEDGER", Topic: "orders.>", Scope: group.Once, Ordered: true}
	if err := w.createGroup("us-east", op); !errors.Is(err, api.ErrRefused) {
		t.Errorf("there is no key: %v", err)
	}
}

// The plan warns if an update would turn off a group's ordering.
func TestPlanWarnsWhenOrderingIsDisabled(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	op := api.CreateGroupRequest{Name: "LEDGER", Topic: "orders.>", Scope: group.Once, Ordered: true, AckWait: time.Minute, MaxAckPending: 1}
	if err := w.createGroup("us-east", op); err != nil {
		t.Fatal(err)
	}
	for _, op.Ordered = range []bool{true, false} {
		op.DryRun = true
		outcome, err := w.nodes["us-east"].Backend().CreateGroup(t.Context(), op, ignoreSteps)
		if err != nil || strings.Contains(outcome.Text, "no longer ordered") == op.Ordered {
			t.Errorf("ordered: %t: %s, %v", op.Ordered, outcome.Text, err)
		}
	}
}
