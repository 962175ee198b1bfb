package groups

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/service"
	"geomq/internal/service/logs"
	"geomq/internal/service/peers"
	"geomq/internal/testkit"
)

// stallingNode is a region without peers. Once stall is set, LinkPaused blocks the worker like a slow request.
type stallingNode struct {
	logs.Set
	peers.Regions
	done    <-chan struct{}
	stall   atomic.Bool
	stalled chan struct{}
}

func (n *stallingNode) LinkPaused(*logs.Log) bool {
	if n.stall.Swap(false) {
		close(n.stalled)
		<-n.done
	}
	return false
}

func (*stallingNode) Logs() []*logs.Log                       { return nil }
func (*stallingNode) States() (states.Table, <-chan struct{}) { return states.Table{}, nil }
func (*stallingNode) Silent() []geo.Region                    { return nil }

// One worker serves all groups of a log, and a cluster may take seconds to answer it.
func TestPositionAdvancesWhileWorkerIsBlocked(t *testing.T) {
	store, regions := openStore(t), []geo.Region{"us-east"}
	b, id := store.Broker, openLog(t, store, "ORDERS", "orders.>").ID()
	node := &stallingNode{done: t.Context().Done(), stalled: make(chan struct{})}
	log := &logs.Log{
		ID: id, Config: configs.Log{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Regions: regions}, Region: "us-east",
		Store: store, Logger: testkit.Log(t),
	}
	coord := New(Deps{
		Shared: &service.Shared{
			Config: &configs.Config{Region: "us-east", Data: t.TempDir()}, Settings: testkit.FixedSettings{Config: &configs.Config{Regions: regions}},
			Log: log.Logger, Role: logs.StandaloneRole{},
		},
		Positions: NewPositions("us-east"), Regions: node, Workers: node,
	})
	// The worker calls LinkPaused only for a group with scope once.
	for name, scope := range map[string]group.Scope{"audit": group.Once, "billing": group.Everywhere} {
		coord.Positions.Define(&group.Definition{Name: name, Revision: 1, Life: 1, Topic: "orders.>", Scope: scope, AckWait: time.Minute, MaxAckPending: 10})
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { coord.Run(t.Context()) })
	running.Go(func() { coord.Work(t.Context(), log) })

	process := func(offset geo.Offset) {
		t.Helper()
		if _, err := b.Conn().Request("orders.created", nil, time.Minute); err != nil {
			t.Fatal(err)
		}
		testkit.Await(t, time.Minute, func(context.Context) error {
			m, err := b.Conn().Request("$JS.API.CONSUMER.MSG.NEXT."+id.Stream()+".billing", []byte(`{"batch":1,"no_wait":true}`), time.Second)
			if err != nil {
				return err
			}
			return m.AckSync() // fails for a status message
		})
		testkit.Await(t, 20*time.Second, func(context.Context) error {
			if shares := coord.Positions.Shares("billing"); len(shares) != 1 || shares[0].Done.Floor() != offset {
				return fmt.Errorf("offset %d is acknowledged, but the position is %+v", offset, shares)
			}
			return nil
		})
	}
	process(1)
	node.stall.Store(true)
	<-node.stalled
	process(2)
	process(3)
}
