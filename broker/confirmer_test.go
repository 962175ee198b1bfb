package broker

import (
	"errors"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logdef"
	"geomq/broker/store/publish"
	"geomq/geo"
	"geomq/internal/testkit"
)

// refuser refuses all messages.
type refuser struct{}

func (refuser) Enabled() bool             { return true }
func (refuser) Refusal(int) []byte        { return []byte(`{"error":{"code":503,"err_code":1}}`) }
func (refuser) Hold(publish.HeldAck) bool { return true }

// Only the first broker opens the log, like a cluster whose other nodes are still starting.
func TestLeaderThatHasNotOpenedALogUsesItsConfirmer(t *testing.T) {
	t.Parallel()
	cfgs := clusterConfigs(t)
	for i := range cfgs {
		cfgs[i].Confirmer = func(geo.CommitLog) publish.Confirmer { return refuser{} }
	}
	brokers := openBrokers(t, cfgs)
	if _, err := brokers[0].OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}, Replicas: 3}); err != nil {
		t.Fatal(err)
	}
	await(t, func() bool {
		leader, _ := brokers[1].KnownLeader(orders)
		if leader != brokers[1].Name() {
			_ = brokers[1].TakeLead(deadline(t), orders) // the next attempt shows the result
		}
		return leader == brokers[1].Name()
	})
	js, err := testkit.JetStream(connect(t, brokers[0]))
	if err != nil {
		t.Fatal(err)
	}
	await(t, func() bool {
		ack, err := js.Publish(deadline(t), "orders.a", nil)
		if err == nil {
			t.Fatalf("the leader has acknowledged %+v", ack)
		}
		_, refused := errors.AsType[*jetstream.APIError](err)
		return refused
	})
}
