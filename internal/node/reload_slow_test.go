//go:build slow

package node_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
)

// A reload adds a log, both in a cluster whose brokers reload one at a time, and on a master and slave that then fail
// over.
func TestSlowReloadAddsLogOnSeveralBrokers(t *testing.T) {
	more := func(c *configs.Config) {
		log := payments
		log.SlaveReads = c.Broker.Elects()
		c.Logs = append(c.Logs, log)
	}
	t.Run("cluster", func(t *testing.T) {
		w, brokers := newCluster(t)
		for _, broker := range brokers {
			w.reload(more, broker)
			time.Sleep(time.Second) // the first broker creates the log before the last one reloads
		}
		publishEventually(t, w.client(brokers[0]), "payments.made.1")
		publishEventually(t, w.client(brokers[2]), "payments.made.1")
		w.holds(brokers[1], "PAYMENTS@us-east", 2)
		w.reload(more, "eu-west")
		w.holds("eu-west", "PAYMENTS@us-east", 2)
		for _, broker := range brokers {
			w.awaitConfigProblem(broker, "")
		}
	})
	t.Run("master", func(t *testing.T) {
		w := newPairDeployment(t)
		master, slave := w.master()
		w.reload(more, slave, master)
		publishEventually(t, w.client(master), "payments.made.1")
		w.holds(slave, "PAYMENTS@us-east", 1)
		w.stop(master)
		publishEventually(t, w.client(slave), "payments.made.1")
		w.start(master)
		w.await(master)
		w.holds(master, "PAYMENTS@us-east", 2)
		w.reload(more, "eu-west-1")
		w.holds("eu-west-1", "PAYMENTS@us-east", 2)
	})
}

func TestSlowReloadedRetentionKeepsTheMasterOpenAndTheSlaveFenced(t *testing.T) {
	w := newPairDeployment(t)
	master, slave := w.master()
	publishEventually(t, w.client(master), "orders.created.1")
	w.holds(slave, "ORDERS@us-east", 1)
	w.reload(func(c *configs.Config) { c.Logs[0].Retention.MaxAge = 2 * time.Hour }, master, slave)
	for node, wantFenced := range map[geo.Region]bool{master: false, slave: true} {
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			stream, err := w.client(node).Stream(ctx, "ORDERS@us-east")
			if err != nil {
				return err
			}
			cfg := stream.CachedInfo().Config
			if cfg.MaxAge != 2*time.Hour {
				return fmt.Errorf("%s has max_age %s", node, cfg.MaxAge)
			}
			if fenced := cfg.Metadata["geomq.fenced"] != ""; fenced != wantFenced {
				t.Fatalf("the log on %s is fenced: %t, want %t", node, fenced, wantFenced)
			}
			return nil
		})
	}
	publishEventually(t, w.client(master), "orders.created.1")
	w.holds(slave, "ORDERS@us-east", 2)
}
