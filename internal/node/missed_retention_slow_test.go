//go:build slow

package node_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// oldMaxAge is long enough to stop a node and raise the retention at the others.
const oldMaxAge = 30 * time.Second

func withMaxAge(age time.Duration) func(*configs.Config) {
	return func(c *configs.Config) {
		c.Logs[0].Retention.MaxAge = age
		c.Logs[0].DedupeWindow = time.Second
	}
}

// missLongerRetention keeps a node down while the others raise the retention, and until its own entries have outlived the old one.
// The first entry is purged meanwhile, so no copy can restore it.
func (w *deployment) missLongerRetention(down geo.Region, others ...geo.Region) {
	expiry := time.Now().Add(oldMaxAge)
	w.stop(down)
	w.reload(withMaxAge(time.Hour), others...)
	w.awaitStream(others[0], orders.Stream(), func(info *jetstream.StreamInfo) bool { return info.Config.MaxAge == time.Hour })
	must.Eventually(w.t, startTimeout, func() error {
		var err error
		for _, name := range others {
			_, err = w.nodes[name].Backend().Purge(w.t.Context(), api.PurgeRequest{Log: orders.Stream(), Before: 2}, ignoreSteps)
			if err == nil {
				break
			}
		}
		return err
	})
	<-time.After(time.Until(expiry))
	w.start(down)
	w.await(down)
}

// awaitOwnCopy waits until a node's own copy of the log begins with the second entry.
func (w *deployment) awaitOwnCopy(at geo.Region) {
	testkit.Await(w.t, 30*time.Second, func(context.Context) error {
		if extent := w.nodes[at].Broker().OwnCopies()[orders]; extent.First != 2 || extent.Entries != keptEntries-1 {
			return fmt.Errorf("the copy of %s is %+v", at, extent)
		}
		return nil
	})
}

func TestSlowBrokerThatMissedALongerRetentionKeepsItsEntries(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, withMaxAge(oldMaxAge))
	w.publishOrders(brokers[0], keptEntries)
	w.holds("eu-west", orders.Stream(), keptEntries)
	w.moveLead(orders, brokers[2])
	w.missLongerRetention(brokers[2], brokers[:2]...)
	w.awaitOwnCopy(brokers[2])
	w.moveLead(orders, brokers[2])
	w.awaitStream(brokers[2], orders.Stream(), func(info *jetstream.StreamInfo) bool { return info.State.Msgs == keptEntries-1 })
}

func TestSlowSlaveThatMissedALongerRetentionKeepsItsEntries(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t, withMaxAge(oldMaxAge))
	master, slave := w.master()
	w.publishOrders(master, keptEntries)
	w.holds("eu-west-1", orders.Stream(), keptEntries)
	w.inSync(master, slave)
	w.missLongerRetention(slave, master)
	w.awaitOwnCopy(slave)
	w.inSync(master, slave)
	w.stop(master)
	w.awaitStream(slave, orders.Stream(), func(info *jetstream.StreamInfo) bool { return info.State.Msgs == keptEntries-1 })
}
