//go:build slow

package node_test

import (
	"context"
	"errors"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// A log stays open while any broker's configuration names it, because the others may be wrong. When it is configured
// again, it continues at the same offset.
func TestSlowUnconfigureLogInCluster(t *testing.T) {
	w, brokers := newCluster(t)
	last := w.publish(w.client(brokers[1]), 50)
	for _, name := range brokers[:2] {
		w.restart(withLogs(), name)
		w.awaitRetired(name, "ORDERS@us-east", last)
	}
	if offset := w.awaitAccepted(w.client(brokers[2])); offset != last+1 {
		t.Errorf("the log continues at %d, want %d", offset, last+1)
	}
	w.restart(withLogs(), brokers[2])
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		log, err := w.nodes[brokers[0]].Broker().Lookup(ctx, orders)
		if err != nil {
			return err
		}
		if fenced, err := log.Fenced(ctx); err != nil || !fenced {
			return errors.Join(err, errors.New("an unconfigured log is open"))
		}
		return nil
	})
	log := configs.Log{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}
	for _, name := range brokers {
		w.stop(name)
	}
	for _, name := range brokers {
		w.cfgs[name].Logs = []configs.Log{log}
		w.cfgs[name].FillDefaults()
		w.start(name)
	}
	for _, name := range brokers {
		w.await(name)
	}
	if offset := w.awaitAccepted(w.client(brokers[0])); offset != last+2 {
		t.Errorf("it resumed at %d, want %d", offset, last+2)
	}
	w.holds("eu-west", "ORDERS@us-east", uint64(last+2))
}

// Slaves follow deletions in a retired log, and no offset is reused under the next master.
func TestSlowUnconfigureLogOnMasterAndSlave(t *testing.T) {
	w := newPairDeployment(t)
	master, slave := w.master()
	last := w.publish(w.client(master), 50)
	w.holds(slave, "ORDERS@us-east", last)
	w.holds("eu-west-1", "ORDERS@us-east", last)
	bills := configs.Log{Name: "BILLS", Topics: []geo.Topic{"bills.>"}}
	w.restart(withLogs(bills), "us-east-1", "us-east-2", "eu-west-1")
	master, slave = w.master()
	if w.tryPublish(master) == nil {
		t.Error("an unconfigured log accepts publishes")
	}
	purge := func() error {
		_, err := w.nodes[master].Backend().Purge(t.Context(), api.PurgeRequest{Log: "ORDERS@us-east", Before: 11}, func(api.Step) {})
		return err
	}
	testkit.Await(t, startTimeout, func(context.Context) error { return purge() })
	for _, name := range []geo.Region{master, slave, "eu-west-1"} {
		w.awaitRetired(name, "ORDERS@us-east", last-10)
	}
	orders := configs.Log{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, SlaveReads: true}
	w.restart(withLogs(orders, bills), "us-east-1", "us-east-2", "eu-west-1")
	master, _ = w.master()
	if offset := w.awaitAccepted(w.client(master)); offset <= last {
		t.Errorf("I2: offset %d is used again", offset)
	}

	op := api.RetireRequest{Log: "ORDERS", Region: "us-east"}
	if _, err := w.nodes[master].Backend().RetireLog(t.Context(), op, func(api.Step) {}); err != nil {
		t.Fatal(err)
	}
	w.stop(master)
	_, next := w.master()
	testkit.Await(t, startTimeout, func(context.Context) error {
		if next = w.nodes[slave].Master(); next == master || next == "" {
			return errors.New("there is no other master yet")
		}
		return nil
	})
	if w.tryPublish(next) == nil {
		t.Error("the next master opens a retired log")
	}
}
