package groups

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/node/messaging/groups/deadletters"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// fakeNode is the region us-east, which has no connection to its peer. Once stall is set, LinkPaused blocks the worker like a slow
// request.
type fakeNode struct {
	logs.Set
	peers.Regions
	done    <-chan struct{}
	stall   atomic.Bool
	stalled chan struct{}
	table   atomic.Pointer[states.Table]
	// queries counts the calls of LinkPaused: one for each round, and one for each reconciliation of a group with scope once.
	queries atomic.Int64
}

func (n *fakeNode) LinkPaused(*logs.Log) bool {
	n.queries.Add(1)
	if n.stall.Swap(false) {
		close(n.stalled)
		<-n.done
	}
	return false
}

func (*fakeNode) Logs() []*logs.Log                         { return nil }
func (n *fakeNode) States() (states.Table, <-chan struct{}) { return *n.table.Load(), nil }
func (*fakeNode) Silent() []geo.Region                      { return nil }

type noEvents struct{}

func (noEvents) Record(control.Record) <-chan struct{} { return nil }

// testWorker runs the worker of ORDERS@us-east on a real broker.
type testWorker struct {
	*Coordinator
	t    *testing.T
	node *fakeNode
	held logs.Stored
}

func startWorker(t *testing.T) testWorker {
	store := openStore(t)
	held := openLog(t, store, "ORDERS", "orders.>")
	node := &fakeNode{done: t.Context().Done(), stalled: make(chan struct{})}
	node.table.Store(&states.Table{})
	log := &logs.Log{
		ID: held.ID(), Config: configs.Log{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Regions: []geo.Region{"us-east", "eu-west"}},
		Region: "us-east", Store: store, Logger: testkit.Log(t), Events: noEvents{},
	}
	coord := New(Deps{
		Shared: &service.Shared{
			Config:   &configs.Config{Region: "us-east", Data: t.TempDir()},
			Settings: testkit.FixedSettings{Config: &configs.Config{Regions: []geo.Region{"us-east"}}},
			Log:      log.Logger, Role: logs.StandaloneRole{},
		},
		Positions: NewPositions("us-east"), Regions: node, Workers: node,
	})
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { coord.Run(t.Context()) })
	running.Go(func() { coord.Work(t.Context(), log) })
	return testWorker{coord, t, node, held}
}

func (w testWorker) addGroup(name string, scope group.Scope) {
	w.Positions.Define(&group.Definition{Name: name, Revision: 1, Life: 1, Topic: "orders.created", Scope: scope, AckWait: time.Minute, MaxAckPending: 10})
}

// block never interrupts the reconciliation of a group with scope everywhere.
func (w testWorker) block() {
	w.node.stall.Store(true)
	<-w.node.stalled
}

func (w testWorker) publish(subject string) {
	w.t.Helper()
	if _, err := w.held.Store.Broker.Conn().Request(subject, nil, time.Minute); err != nil {
		w.t.Fatal(err)
	}
}

// process publishes a message, acknowledges it as a member of a group, and waits until the position has reached offset.
func (w testWorker) process(name string, offset geo.Offset) {
	w.t.Helper()
	w.publish("orders.created")
	conn, err := nats.Connect(w.held.Store.Broker.URL(), nats.UseOldRequestStyle())
	if err != nil {
		w.t.Fatal(err)
	}
	defer conn.Close()
	testkit.Await(w.t, time.Minute, func(context.Context) error {
		m, err := conn.Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS@us-east."+name, []byte(`{"batch":1,"no_wait":true}`), time.Second)
		if err != nil {
			return err
		}
		return m.AckSync() // fails for a status message
	})
	w.awaitPosition(name, offset)
}

func (w testWorker) awaitPosition(name string, offset geo.Offset) {
	w.t.Helper()
	testkit.Await(w.t, 20*time.Second, func(context.Context) error {
		if shares := w.Positions.Shares(name); len(shares) != 1 || shares[0].Done.Floor() != offset {
			return fmt.Errorf("offset %d is acknowledged, but the position is %+v", offset, shares)
		}
		return nil
	})
}

// awaitPaused waits until the consumer of billing is paused.
func (w testWorker) awaitPaused() {
	w.t.Helper()
	testkit.Await(w.t, 20*time.Second, func(ctx context.Context) error {
		if c, err := w.held.Consumer(ctx, "billing"); err != nil || !c.Paused {
			return fmt.Errorf("the consumer is %+v: %v", c, err)
		}
		return nil
	})
}

// awaitIdle waits until the rounds of a second have reconciled fewer groups than there are.
func (w testWorker) awaitIdle() {
	w.t.Helper()
	groups := w.Positions.Definitions()
	testkit.Await(w.t, 30*time.Second, func(ctx context.Context) error {
		if c, err := w.held.Consumer(ctx, "billing"); err != nil || c.Paused {
			return fmt.Errorf("the consumer is %+v: %v", c, err)
		}
		w.node.queries.Store(0)
		time.Sleep(time.Second)
		if n := w.node.queries.Load(); n >= int64(len(groups)) {
			return fmt.Errorf("%d rounds and reconciliations in a second", n)
		}
		return nil
	})
}

// One worker serves all groups of a log, and a cluster may take seconds to answer it.
func TestPositionAdvancesWhileWorkerIsBlocked(t *testing.T) {
	w := startWorker(t)
	w.addGroup("billing", group.Everywhere)
	w.process("billing", 1)
	w.block()
	w.process("billing", 2)
	w.process("billing", 3)
}

func TestGroupIsNotInactiveWhileARedeliveryIsDelayed(t *testing.T) {
	t.Parallel()
	w := startWorker(t)
	w.addGroup("billing", group.Everywhere)
	w.process("billing", 1)
	w.publish("orders.created")
	conn := must.Get(nats.Connect(w.held.Store.Broker.URL(), nats.UseOldRequestStyle()))(t)
	defer conn.Close()
	m := must.Get(conn.Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS@us-east.billing", nil, time.Minute))(t)
	must.Get(conn.Request(m.Reply, fmt.Appendf(nil, `-NAK {"delay": %d}`, time.Hour), time.Minute))(t)
	must.WaitFor(t, time.Minute, "the member's timeout", func() bool { return len(w.Positions.Shares("billing")[0].Members) == 0 })
	g := w.Positions.Definition("billing")
	if w.Applications.Idle(g) {
		t.Fatal("the group counts as inactive before its redelivery is due")
	}

	// A message that no member fetches must not keep the group for ever.
	must.Get(conn.Request(m.Reply, []byte("-NAK"), time.Minute))(t)
	must.WaitFor(t, time.Minute, "the group's inactivity", func() bool { return w.Applications.Idle(g) })
}

// If a sweep finds the work instead, its log line fails the test.
func TestEventsWakeIdleGroups(t *testing.T) {
	events := map[string]func(testWorker){
		"message": func(w testWorker) { w.process("billing", 1) },
		"message while the worker is blocked": func(w testWorker) {
			w.block()
			w.process("archive", 1)
		},
		// A consumer passes other topics some time later. The reset has the same effect.
		"message of another topic": func(w testWorker) {
			w.publish("orders.cancelled")
			w.awaitIdle()
			if _, err := w.held.PositionConsumer(w.t.Context(), "billing", group.UpTo(1), group.Snapshot{}); err != nil {
				w.t.Fatal(err)
			}
			w.awaitPosition("billing", 1)
		},
		"definition": func(w testWorker) {
			paused := *w.Positions.Definition("billing")
			paused.Revision++
			paused.PausedUntil = time.Now().Add(time.Hour)
			w.Positions.Define(&paused)
			w.awaitPaused()
		},
		"members in another region": func(w testWorker) {
			share := w.Positions.Shares("billing")[0]
			share.Members = []geo.Region{"eu-west"}
			w.Positions.Handle(encode(Update{From: "eu-west", Shares: []Share{share}}))
			w.awaitPaused()
		},
		"region's state": func(w testWorker) {
			w.node.table.Store(&states.Table{"us-east": {Region: "us-east", State: states.Down, StandIn: "eu-west"}})
			w.awaitPaused()
		},
	}
	// The cases mostly wait, so they all run at once.
	var cases sync.WaitGroup
	for name, event := range events {
		cases.Go(func() {
			t.Run(name, func(t *testing.T) {
				w := startWorker(t)
				for _, name := range []string{"audit", "billing", "fraud", "mail", "search"} {
					w.addGroup(name, group.Once)
				}
				w.addGroup("archive", group.Everywhere)
				w.awaitIdle()
				event(w)
			})
		})
	}
	cases.Wait()
}

// A reset that was not stored yet is lost when the broker restarts, and the cursor returns to its position from before.
func TestWatchdogIgnoresAnEarlierIncarnation(t *testing.T) {
	w := startWorker(t)
	w.addGroup("billing", group.Everywhere)
	w.process("billing", 1)
	for life, want := range map[uint64]int{1: 1, 2: 0} {
		positions := NewPositions("us-east")
		view := group.View{Here: group.Here{Exists: true, Life: life}, Progress: group.Progress{Life: life}}
		var watched watchedAcks
		watched.start(w.held, w.Positions.Shares("billing")[0].PositionKey, &view)
		watched.collect(positions)
		if shares := positions.Shares("billing"); len(shares) != want {
			t.Errorf("the acknowledgements of incarnation 1 have given incarnation %d the positions %+v", life, shares)
		}
	}
}

func TestWorkerComparesOnlyNewDefinitionsWithItsLog(t *testing.T) {
	log := &logs.Log{Config: configs.Log{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}}
	coord := &Coordinator{Dead: &deadletters.Store{Logs: deadletters.NewLogs(nil, nil)}}
	w := &logWorker{groupLog: &groupLog{Log: log, coord: coord}, known: map[string]*consumer{}, watchdog: newAckWatchdog(nil)}
	audit := &group.Definition{Name: "audit", Topic: "orders.>"}
	billing := &group.Definition{Name: "billing", Topic: "invoices.>"}
	mail := &group.Definition{Name: "mail", Topic: "orders.created"}
	expect := func(defined []*group.Definition, want ...*group.Definition) {
		t.Helper()
		w.setDefinitions(defined)
		if !slices.Equal(w.on, want) {
			t.Fatalf("the log has the groups %+v, want %+v", w.on, want)
		}
	}
	expect([]*group.Definition{billing, mail}, mail)
	billing.Topic = "orders.>" // definitions are immutable, so only another comparison would notice this
	expect([]*group.Definition{audit, billing, mail}, audit, mail)

	log.Reconfigure(log.Config)
	expect([]*group.Definition{audit, billing, mail}, audit, billing, mail)
}
