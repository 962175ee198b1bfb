//go:build slow

package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

// newConfirmedPair starts a master and a slave in us-east. Only eu-west confirms ORDERS, and the witness of their
// election is elsewhere.
func newConfirmedPair(t *testing.T) (w *deployment, master, slave geo.Region) {
	cfgs := testkit.Configs(t, lab.Topology{Regions: []geo.Region{"us-east", "ap-south", "eu-west"}, BrokersIn: map[geo.Region]int{"us-east": 2}})
	slices.Reverse(cfgs)
	w = deploy(t, []geo.Region{"eu-west", "ap-south", "us-east-2", "us-east-1"}, cfgs, func(c *configs.Config) {
		c.Logs = []configs.Log{
			{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Regions: []geo.Region{"us-east", "eu-west"}, Confirm: configs.Confirm{Regions: 1}},
			{Name: "BILLS", Topics: []geo.Topic{"bills.>"}},
		}
		c.Broker.OpenWait = 2 * time.Second
		if c.Region == "us-east" {
			c.Broker.Witness = "ap-south-1"
			c.Listen.Admin = testkit.FreePort(t)
		}
	})
	master, slave = w.master()
	w.publishConfirmed(w.client(master), "first", "eu-west")
	w.inSync(master, slave)
	w.awaitSettled(slave)
	return w, master, slave
}

// awaitSettled waits until a slave has recorded that its copy of ORDERS is complete. Until then it counts as a new disk.
func (w *deployment) awaitSettled(slave geo.Region) {
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		body, err := checkpoint.Load(filepath.Join(w.cfgs[slave].Data, "running"))
		if err != nil {
			return err
		}
		var marker struct{ Settled map[string]bool }
		if err := json.Unmarshal(body, &marker); err != nil {
			return err
		}
		if !marker.Settled[orders.Stream()] {
			return fmt.Errorf("the marker is %s", body)
		}
		return nil
	})
}

// takeOverWithoutConfirmer returns a new master that lacks the message "second", which only a stopped region has.
func takeOverWithoutConfirmer(t *testing.T) (*deployment, geo.Region) {
	w, master, slave := newConfirmedPair(t)
	w.stop(slave)
	w.publishConfirmed(w.client(master), "second", "eu-west")
	w.stop(master)
	w.stop("eu-west")
	w.start(slave)
	w.awaitServing(slave)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := w.client(slave).Publish(ctx, "bills.x", nil)
		return err
	})
	testkit.Await(t, startTimeout, func(context.Context) error {
		err := w.nodes[slave].Backend().Ready()
		if err == nil {
			t.Fatal("I17: the confirmed log has opened without eu-west")
		}
		if !strings.Contains(err.Error(), "geomq log admit") {
			return fmt.Errorf("the log does not wait for eu-west: %w", err)
		}
		return nil
	})
	return w, slave
}

func TestSlowNewMasterWaitsForTheConfirmingRegion(t *testing.T) {
	t.Parallel()
	w, master := takeOverWithoutConfirmer(t)
	w.start("eu-west")
	w.await(master)
	if ack := w.publishConfirmed(w.client(master), "second", "eu-west"); !ack.Duplicate {
		t.Errorf("I17: a retry of the confirmed message got %+v", ack)
	}
}

func TestSlowNewMasterOpensAfterAdmit(t *testing.T) {
	t.Parallel()
	w, master := takeOverWithoutConfirmer(t)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := w.nodes[master].Backend().Admit(ctx, api.AdmitRequest{Log: orders.Stream(), Seconds: 3600}, ignoreSteps)
		return err
	})
	w.await(master)
	w.publishID(w.client(master), "third")
}

func TestSlowNewMasterWithAllEntriesDoesNotWait(t *testing.T) {
	t.Parallel()
	w, master, slave := newConfirmedPair(t)
	w.stop("eu-west")
	w.failOverTo(slave, master)
	testkit.Await(t, startTimeout, func(context.Context) error { return w.nodes[slave].Backend().Ready() })

	w.stop(slave) // it succeeds itself
	w.start(slave)
	w.await(slave)
}

// awaitServing waits until a starting node serves its admin API, even if some of its logs stay closed.
func (w *deployment) awaitServing(node geo.Region) {
	client := must.Get(apiclient.NewClient("http://" + w.cfgs[node].Listen.Admin))(w.t)
	defer client.Close()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		_, err := client.Status(ctx, api.ScopeLocal)
		return err
	})
}

// The node that has confirmed a message may be a slave when the origin is lost: a former master, or a named successor that
// was not elected.
func TestSlowMasterFetchesConfirmedMessagesFromItsSlave(t *testing.T) {
	t.Parallel()
	w, confirmer, next := newConfirmedPair(t)
	w.stop(next)
	ack := w.publishConfirmed(w.client("eu-west"), "second", confirmer)
	w.stop("eu-west")
	w.stop(confirmer)
	w.start(next)
	w.awaitServing(next)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := w.client(next).Publish(ctx, "bills.x", nil)
		return err
	})

	w.start(confirmer)
	w.holds(next, ack.Stream, ack.Sequence)
	testkit.Await(t, startTimeout, func(context.Context) error {
		for _, link := range w.nodes[next].Backend().Local().Links {
			if link.Log == "ORDERS" && streaming(link) {
				return fmt.Errorf("the link hides the outage of its origin: %+v", link)
			}
		}
		return nil
	})
}
