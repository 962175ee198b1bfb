//go:build slow

package node_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// The log's current leader runs the migration.
func TestSlowStreamMigrationInCluster(t *testing.T) {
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
	testkit.Await(t, startTimeout, func(context.Context) error {
		for _, leader = range brokers {
			if _, err := w.nodes[leader].Backend().TakeLog(t.Context(), api.MigrateRequest{Log: "SALES", Region: "us-east", From: old.ClientURL()}, ignoreSteps); err == nil {
				return nil
			} else if !errors.Is(err, api.ErrElsewhere) {
				return err
			}
		}
		return errors.New("no broker leads the log")
	})
	w.holds("eu-west", "SALES@us-east", 2000)
	w.stop(leader)
	if _, err := there.Publish(t.Context(), "sales.late", nil); err != nil {
		t.Fatal(err)
	}
	w.holds("eu-west", "SALES@us-east", 2001) // the new leader continues
	testkit.Await(t, startTimeout, func(context.Context) error {
		var all []error
		for _, b := range brokers {
			if b == leader {
				continue
			}
			out, err := w.nodes[b].Backend().TakeLog(t.Context(), api.MigrateRequest{Log: "SALES", Region: "us-east", CutOver: true}, ignoreSteps)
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
			w.awaitSalesOpen(b, true)
		}
	}
}

// BenchmarkStreamMigration measures how fast a log copies 100,000 events from another NATS server,
// and how long the cutover takes.
func BenchmarkStreamMigration(b *testing.B) {
	const n = 100_000
	w := newSales(b, "us-east")
	old := oldServer(b)
	there := dial(b, old.ClientURL())
	sales(b, there, 0)
	for _, e := range testkit.Events(b, n) {
		if _, err := there.PublishAsync("sales.new", e.Body); err != nil {
			b.Fatal(err)
		}
	}
	<-there.PublishAsyncComplete()
	began := time.Now()
	if out, err := w.take("us-east", api.MigrateRequest{From: old.ClientURL()}); err != nil || out.Entries != n {
		b.Fatal(out, err)
	}
	b.ReportMetric(n/time.Since(began).Seconds(), "events/s")
	began = time.Now()
	if out, err := w.take("us-east", api.MigrateRequest{CutOver: true}); err != nil {
		b.Fatal(out, err)
	}
	b.ReportMetric(time.Since(began).Seconds(), "cutover-s")
}
