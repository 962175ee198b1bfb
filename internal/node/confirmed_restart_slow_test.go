//go:build slow

package node_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
	"geomq/internal/testkit"
)

// publishDuring publishes at a node, without retries, while operation runs. Every message must be acknowledged.
func (w *deployment) publishDuring(at geo.Region, operation func()) {
	js := w.client(at)
	ctx, stop := context.WithCancel(w.t.Context())
	var producer sync.WaitGroup
	defer producer.Wait()
	defer stop()
	producer.Go(func() {
		var slowest time.Duration
		for sys.Sleep(ctx, 10*time.Millisecond) {
			began := time.Now()
			if _, err := publishOnce(js, fmt.Sprint(began.UnixNano())); err != nil {
				w.t.Errorf("a publish has failed: %v", err)
				return
			}
			slowest = max(slowest, time.Since(began))
		}
		w.t.Logf("the slowest publish took %s", slowest)
	})
	operation()
}

func TestSlowMasterRestartKeepsConfirming(t *testing.T) {
	w := newPairDeployment(t, withConfirm, func(c *configs.Config) {
		c.Logs[0].Confirm.Timeout = time.Second // less than an election takes, even without network latency
	})
	master, slave := w.master()
	w.publishConfirmed(w.client("eu-west-1"), "first", master)
	for range 2 {
		w.inSync(master, slave)
		w.publishDuring("eu-west-1", func() {
			w.failOverTo(slave, master)
			w.start(master)
			w.await(master)
		})
		master, slave = slave, master
	}
}

func TestSlowRollingRestartKeepsConfirming(t *testing.T) {
	w, brokers := newCluster(t, withConfirm)
	replica := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "eu-west"}
	w.publishConfirmed(w.client("eu-west"), "first", brokers[0])
	for _, broker := range brokers {
		w.publishDuring("eu-west", func() {
			w.moveLead(replica, broker)
			testkit.Await(t, startTimeout, func(context.Context) error {
				links := w.nodes[broker].Backend().Local().Links
				if !slices.ContainsFunc(links, func(l api.Link) bool { return l.Log == replica.Log && streaming(l) }) {
					return fmt.Errorf("%s has the links %+v", broker, links)
				}
				return nil
			})
			w.stop(broker)
			w.start(broker)
			w.await(broker)
			w.awaitCopies(broker, replica, 3)
		})
	}
}
