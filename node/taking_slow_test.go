//go:build slow

package node_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geotest"
)

// TestSlowThreeBrokersTakeOverAStream: whoever leads the log does so.
func TestSlowThreeBrokersTakeOverAStream(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, func(c *configs.Config) {
		if c.Logs = []configs.Log{{Name: "SALES", Topics: []geo.Topic{"sales.>"}}}; c.Broker.Brokers > 1 {
			c.Logs[0].Mode = configs.ModeSync
		}
	})
	old := oldServer(t)
	there := dial(t, old.ClientURL())
	stream := sales(t, there, 2000, 1, 700, 701)
	var leader geo.Region
	geotest.Await(t, startPatience, func(context.Context) error {
		for _, leader = range brokers {
			if _, err := w.nodes[leader].Orders().TakeLog(t.Context(), admin.TakeOrder{Log: "SALES", Region: "us-east", From: old.ClientURL()}, silent); err == nil {
				return nil
			} else if !errors.Is(err, admin.ErrElsewhere) {
				return err
			}
		}
		return errors.New("no broker leads the log")
	})
	w.holds("eu-west", "SALES@us-east", 2000)
	w.stops[leader]()
	delete(w.stops, leader)
	if _, err := there.Publish(t.Context(), "sales.late", nil); err != nil {
		t.Fatal(err)
	}
	w.holds("eu-west", "SALES@us-east", 2001) // another one goes on
	geotest.Await(t, startPatience, func(context.Context) error {
		var all []error
		for _, b := range brokers {
			if b == leader {
				continue
			}
			out, err := w.nodes[b].Orders().TakeLog(t.Context(), admin.TakeOrder{Log: "SALES", Region: "us-east", CutOver: true}, silent)
			if err == nil {
				t.Log(out.Text)
				return nil
			}
			all = append(all, err)
		}
		return errors.Join(all...)
	})
	w.sameMessages("eu-west", stream, 2, 699, 702, 2000, 2001)
	w.noMessages("eu-west", 1, 700, 701)
	for _, b := range brokers {
		if b != leader {
			w.takesSales(b, true)
		}
	}
}

// TestSlowTakingSpeed tells how fast a region takes over 100,000 events, which GEOMQ_EVENTS may name.
func TestSlowTakingSpeed(t *testing.T) {
	const n = 100_000
	w := newSales(t, "us-east")
	old := oldServer(t)
	there := dial(t, old.ClientURL())
	sales(t, there, 0)
	for _, e := range geotest.Events(t, n) {
		if _, err := there.PublishAsync("sales.new", e.Body); err != nil {
			t.Fatal(err)
		}
	}
	<-there.PublishAsyncComplete()
	began := time.Now()
	if out, err := w.take("us-east", admin.TakeOrder{From: old.ClientURL()}); err != nil || out.Entries != n {
		t.Fatal(out, err)
	}
	took := time.Since(began)
	t.Logf("%d events taken over in %v: %.0f/s", n, took, n/took.Seconds())
	began = time.Now()
	if out, err := w.take("us-east", admin.TakeOrder{CutOver: true}); err != nil {
		t.Fatal(out, err)
	}
	t.Logf("cut over in %v", time.Since(began))
}
