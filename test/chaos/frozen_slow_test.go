//go:build slow

package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/states"
	"geomq/internal/testkit"
)

// Every broker serves these subjects in a queue group, in the clients' account or in the system account.
func TestSlowFrozenBrokerLeavesQueueGroups(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east"}, Brokers: map[string]int{"us-east": 3}})
	nodes := r.Nodes("us-east")
	nc, err := testkit.Connect(r.site(t, nodes[0]).NATS)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	r.Stop(t, nodes[1])
	defer r.Continue(t, nodes[1])
	began := time.Now()
	testkit.Await(t, 20*time.Second, func(context.Context) error {
		for _, subject := range []string{states.WellSubject + "us-east", "geomq.confirm.NONE", "geomq.fetch.NONE", "$JS.API.STREAM.INFO.ORDERS@us-east"} {
			for range 30 {
				if _, err := nc.Request(subject, nil, time.Second); err != nil {
					return fmt.Errorf("%s: %w", subject, err)
				}
			}
		}
		return nil
	})
	t.Logf("all requests are answered after %v", time.Since(began))
}

// A reader's consumer has one replica. The loss of its broker must not block the groups of the same log.
func TestSlowGroupIgnoresConsumersOnAFrozenBroker(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east"}, Brokers: map[string]int{"us-east": 3}})
	create := func(at *site, ackWait string) {
		if out, code := testkit.Run(t, "group", "create", "BILLING", "--topic", "orders.>", "--ack-wait", ackWait, "--yes", "--admin", at.Admin); code != 0 {
			t.Log(out)
		}
	}
	create(r.sites[0], "30s")
	reader, err := connect(t, r.sites[0].Region).CreateConsumer(t.Context(), stream("us-east"), jetstream.ConsumerConfig{Replicas: 1, InactiveThreshold: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	frozen, other := reader.CachedInfo().Cluster.Leader, r.sites[0]
	if other.Name == frozen {
		other = r.sites[1]
	}
	js := connect(t, other.Region)
	r.Stop(t, frozen)
	defer r.Continue(t, frozen)
	// Keep changing the group until any list of consumers from before the fault has expired.
	for began, ackWait := time.Now(), time.Minute; time.Since(began) < 10*time.Second; ackWait += time.Second {
		testkit.Await(t, resumeTimeout, func(ctx context.Context) error {
			create(other, ackWait.String())
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			c, err := js.Consumer(ctx, stream("us-east"), "BILLING")
			if err == nil && c.CachedInfo().Config.AckWait != ackWait {
				err = fmt.Errorf("the consumer's ack wait is not %s", ackWait)
			}
			return err
		})
	}
}
