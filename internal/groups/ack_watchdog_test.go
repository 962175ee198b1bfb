package groups

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/checkpoint"
	"geomq/internal/logs"
	"geomq/internal/peers"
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
func (*stallingNode) TailOf(geo.CommitLog) *checkpoint.Tail   { return nil }

// One worker serves all groups of a log, and a cluster may take seconds to answer it.
func TestPositionAdvancesWhileWorkerIsBlocked(t *testing.T) {
	b, err := broker.Open(t.Context(), broker.Config{
		Name: "us-east-1", Cluster: "us-east", Data: t.TempDir(), Listen: "127.0.0.1:0", Secret: []byte("a secret that only this test uses"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	id, topics := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}, []geo.Topic{"orders.>"}
	if _, err := b.OpenOrigin(t.Context(), broker.LogConfig{ID: id, Topics: topics}); err != nil {
		t.Fatal(err)
	}
	records, err := logs.OpenRecords(t.Context(), b, "us-east", 1)
	if err != nil {
		t.Fatal(err)
	}
	node, regions := &stallingNode{done: t.Context().Done(), stalled: make(chan struct{})}, []geo.Region{"us-east"}
	log := &logs.Log{
		ID: id, Config: configs.Log{Name: "ORDERS", Topics: topics, Regions: regions}, Region: "us-east",
		Store: &logs.Store{Broker: b, Records: records, Tails: node}, Logger: testkit.Log(t),
	}
	coord := New(Deps{
		Config:    &configs.Config{Region: "us-east", Regions: regions, Data: t.TempDir()},
		Positions: NewPositions("us-east"), Regions: node, Workers: node, Log: log.Logger,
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
