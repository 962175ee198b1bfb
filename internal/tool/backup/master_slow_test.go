//go:build slow

package backup_test

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"
	"geomq/internal/tool/restoring"
)

// TestSlowMasterSlaveRegionIsRestored checks that the backup is taken from the master, that any node can be elected
// after the restore, and that a standalone copy is a single node.
func TestSlowMasterSlaveRegionIsRestored(t *testing.T) {
	parallel.Deploy(t, 3)
	cfgs := regionConfigs(t, lab.Topology{Brokers: 3, MasterSlave: true})
	live := startAll(t, cfgs)
	master := masterOf(t, live)
	master.publish(t, 1, 3000)
	reader := must.Get(master.js.CreateConsumer(t.Context(), "ORDERS@us-east", jetstream.ConsumerConfig{Durable: "reader", AckPolicy: jetstream.AckExplicitPolicy}))(t)
	for m := range must.Get(reader.Fetch(5))(t).Messages() {
		if err := m.DoubleAck(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	at := t.TempDir()
	index := live[2].backUp(t, at, 0)
	if r := check(t, at, index); len(r.Damage) > 0 || r.Messages < 3000 {
		t.Errorf("%+v", r)
	}
	for _, r := range live {
		r.stop()
	}
	for _, cfg := range cfgs {
		cfg.Data = filepath.Join(t.TempDir(), "restored")
	}
	r := restoring.Config{Store: openStore(t, at), Index: index, Rejoin: true}
	if _, err := restoring.Into(t.Context(), r, cfgs[0]); !errors.Is(err, restoring.ErrConfig) {
		t.Errorf("restoring only one node of a master/slave region: %v", err)
	}
	if _, err := restoring.Into(t.Context(), r, cfgs...); err != nil {
		t.Fatal(err)
	}
	back := startAll(t, cfgs)
	next := masterOf(t, back)
	await(t, "the next master has opened the log", func() bool {
		ack, err := next.js.Publish(t.Context(), "orders.1", []byte("new"))
		if err == nil && ack.Sequence <= uint64(geo.GrowthBound(0)) {
			t.Errorf("I2: offset %d may have been used before the loss", ack.Sequence)
		}
		return err == nil
	})
	if m := must.Get(must.Get(next.js.Consumer(t.Context(), "ORDERS@us-east", "reader"))(t).Next())(t); string(m.Data()) != "order 6" {
		t.Errorf("the consumer resumes with %q", m.Data())
	}
	for _, r := range back {
		r.stop()
	}
	again := start(t, copyOf(t, t.TempDir(), at, index))
	if m := must.Get(must.Get(again.js.Stream(t.Context(), "ORDERS@us-east"))(t).GetMsg(t.Context(), 3000))(t); string(m.Data) != "order 3000" {
		t.Errorf("the copy has %q", m.Data)
	}
}
