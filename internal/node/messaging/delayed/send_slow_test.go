//go:build slow

package delayed

import (
	"context"
	"testing"
	"time"

	"geomq/broker"
	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/internal/node/messaging/delayed/machine"
	"geomq/internal/node/service"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
)

// TestSlowBatchIsAcknowledgedAfterReadTimeout: reading a batch uses up its whole timeout. The
// messages that were read are still published, and reporting them as failed would send them twice.
func TestSlowBatchIsAcknowledgedAfterReadTimeout(t *testing.T) {
	b, err := broker.Open(t.Context(), broker.Config{
		Name: "us-east-1", Cluster: "us-east", Data: t.TempDir(), Listen: "127.0.0.1:0", Secret: []byte("a secret that only this test uses"),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	open := func(name geo.LogName, topic geo.Topic) *broker.CommitLog {
		id := geo.CommitLog{Log: name, Queue: geo.SoleQueue, Origin: "us-east"}
		log, err := b.OpenOrigin(t.Context(), logdef.LogConfig{ID: id, Topics: []geo.Topic{topic}})
		if err != nil {
			t.Fatal(err)
		}
		return log
	}
	orders, delayed := open("ORDERS", "orders.>"), open("ORDERS-LATER", schedule.Topic("ORDERS"))
	const stored = 50
	var batch []machine.Position
	for offset := geo.Offset(1); offset <= stored; offset++ {
		if _, err := b.Conn().Request(schedule.PendingSubject("ORDERS", "orders.created"), nil, time.Minute); err != nil {
			t.Fatal(err)
		}
		batch = append(batch, machine.Position{Origin: "us-east", Offset: offset})
	}

	// The last message of the batch is missing. Only its read asks for the log's extent,
	// which calls Tails.TailOf: that is where the test stalls the read.
	batch = append(batch, machine.Position{Origin: "us-east", Offset: stored + 1})
	records, err := logs.OpenRecords(t.Context(), b, "us-east", 1)
	if err != nil {
		t.Fatal(err)
	}
	stalled := false
	store := &logs.Store{Broker: b, Records: records, Tails: tailsFunc(func(geo.CommitLog) *checkpoint.Tail {
		stalled = true
		time.Sleep(sendTimeout)
		return nil
	})}
	w := &logWorker{Log: &logs.Log{ID: delayed.ID(), Store: store}, scheduler: New(Deps{Shared: &service.Shared{Broker: b}, Confirmations: noConfirmations{}}), name: "ORDERS"}

	results := (&sender{logWorker: w}).send(t.Context(), batch, true)
	if !stalled || results[stored] == nil {
		t.Fatalf("the read of the missing message: stalled %t, error %v; want a stall and an error", stalled, results[stored])
	}
	for i, err := range results[:stored] {
		if err != nil {
			t.Fatalf("message %s is reported as failed and would be sent again: %v", batch[i], err)
		}
	}
	if extent, err := orders.Extent(t.Context()); err != nil || extent.Last != stored {
		t.Errorf("the log ends at offset %d, want %d: %v", extent.Last, stored, err)
	}
}

type tailsFunc func(geo.CommitLog) *checkpoint.Tail

func (f tailsFunc) TailOf(id geo.CommitLog) *checkpoint.Tail { return f(id) }

// noConfirmations is the state of a node on which no log has the option confirm.
type noConfirmations struct{}

func (noConfirmations) Await(context.Context, geo.CommitLog, geo.Offset) error { return nil }

func (noConfirmations) AwaitSlave(context.Context, geo.CommitLog, geo.Offset) error { return nil }
