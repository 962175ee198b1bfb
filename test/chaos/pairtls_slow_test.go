//go:build slow

package chaos

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/lab"
)

// While its master is down, a slave asks the other regions for its own region's logs, and with TLS they deny that. Once it is
// master, it must still consider itself a holder of those logs.
func TestSlowGroupFailsOverAfterASlaveHasTakenOverWithTLS(t *testing.T) {
	parallel.Deploy(t, 4)
	d, err := lab.NewDeployment(lab.Options{Program: testkit.Binary(t), TLS: true, Topology: lab.Topology{
		Regions: []geo.Region{"us-east", "eu-west", "ap-south"}, BrokersIn: map[geo.Region]int{"us-east": 2},
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if err := d.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	master, slave, west, south := d.Nodes[0], d.Nodes[1], d.Nodes[2], d.Nodes[3]
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		master, slave = slave, master
		return master.Ready(ctx)
	})
	if master.Config.Broker.Witness == west.Name { // the witness must keep running
		west, south = south, west
	}
	// exchange publishes a message at one node, and receives it as the only member of a group at another.
	exchange := func(from, to *lab.Node, body string) {
		producer := connect(t, Region{NATS: from.NATS, Secure: d.ClientTLS})
		member := connect(t, Region{NATS: to.NATS, Secure: d.ClientTLS})
		var consumer jetstream.Consumer
		testkit.Await(t, time.Minute, func(context.Context) (err error) {
			if _, err = producer.Publish(t.Context(), "orders.x", []byte(body), jetstream.WithMsgID(body)); err == nil {
				consumer, err = member.CreateOrUpdateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "billing"})
			}
			return err
		})
		testkit.Await(t, resumeTimeout, func(context.Context) error {
			m, err := consumer.Next(jetstream.FetchMaxWait(time.Second))
			if err == nil && (m.DoubleAck(t.Context()) != nil || string(m.Data()) != body) {
				return errors.New("the group has not processed " + body)
			}
			return err
		})
	}
	exchange(master, west, "first")
	testkit.Await(t, time.Minute, func(ctx context.Context) error { // a region fails over only once it has joined
		regions, err := south.Get(ctx, "/api/v1/regions")
		if bytes.Contains(regions, []byte(`"joining"`)) {
			return errors.New("a region is joining")
		}
		return err
	})
	master.Kill()
	exchange(slave, west, "second")
	west.Kill()
	exchange(slave, south, "third")
}
