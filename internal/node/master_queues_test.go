package node_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
)

// The state of the election exceeds the 64 positions that fit in a message of 0.5.0.
func TestSlaveTakesOverManyQueues(t *testing.T) {
	t.Parallel()
	const logs = 70
	w := newPairDeployment(t, func(cfg *configs.Config) {
		for i := range logs {
			name := fmt.Sprint("L", i)
			cfg.Logs = append(cfg.Logs, configs.Log{Name: geo.LogName(name), Topics: []geo.Topic{geo.Topic(name + ".>")}, Regions: []geo.Region{"us-east"}})
		}
	})
	master, slave := w.master()
	_, js := dialGateway(t, w.cfgs[slave].Listen.Gateway)
	publish := func(log int, id string) (offset uint64) {
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			ack, err := js.Publish(ctx, fmt.Sprintf("L%d.a", log), nil, jetstream.WithMsgID(id))
			if err == nil {
				offset = ack.Sequence
			}
			return err
		})
		return offset
	}
	var before []uint64
	for i := range logs {
		before = append(before, publish(i, "before"))
	}
	w.stop(master)
	for i := range logs {
		if after := publish(i, "after"); after <= before[i] {
			t.Errorf("I4: L%d continues at %d after %d", i, after, before[i])
		}
	}
}
