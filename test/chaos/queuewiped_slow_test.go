//go:build slow

package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
)

// The only broker of a queue loses its disk while clients of the other brokers keep publishing. The queue must be
// recovered from eu-west before it accepts a publish.
func TestSlowWipedBrokerRecoversItsQueue(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 3},
		Configure: func(c *configs.Config) {
			if c.Logs[0].Queues, c.Logs[0].Key.Token = keyed.Queues, keyed.Key; c.Broker.Brokers > 1 {
				c.Logs[0].Mode = configs.ModeMultiMaster
			}
		},
	})
	histories := observeQueues(t, r)
	first := 1
	publish := func(at string) (end func()) {
		stop, done := make(chan struct{}), make(chan error, 1)
		js := connect(t, r.site(t, at).Region)
		from := first
		first += 1_000_000
		go func() { done <- publishKeys(t.Context(), js, histories, from, stop) }()
		return func() {
			t.Helper()
			close(stop)
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
	}
	nodes := r.Nodes("us-east")
	for _, lost := range nodes[1:] {
		end := publish(nodes[0])
		after(t, time.Second)
		end()
		queuesAgree(t, r, histories) // everything is replicated
		r.Kill(t, lost)
		r.Wipe(t, lost)
		end = publish(nodes[0])
		r.Restart(t, lost)
		after(t, time.Second)
		end()
		t.Logf("%s is back without its disk; %d messages are acknowledged", lost, queuesAgree(t, r, histories))
	}
	checkWipeWithoutReplica(t, r, nodes[0], nodes[1])
}

// The same for a log with one queue.
func TestSlowWipedBrokerRecoversSingleLog(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 3},
		Configure: func(c *configs.Config) { c.Logs[0].Mode = configs.ModeSingle },
	})
	load := StartWorkload(t, r, 400, testkit.Seed(t), "us-east")
	reached(t, load, "eu-west", "us-east", 1000)
	home := r.Master(t, "us-east")
	r.Kill(t, home)
	r.Wipe(t, home)
	load.RecordDiskLoss("us-east", time.Time{})
	r.Restart(t, home)
	progress(t, load)
	checkConverged(t, r, load)
}

// checkWipeWithoutReplica wipes a broker while the other region is down, so the cluster itself must know which offsets were used.
// Entries that only eu-west has move to its ledger.
func checkWipeWithoutReplica(t *testing.T, r *Regions, alive, lost string) {
	t.Helper()
	js := connect(t, r.site(t, alive).Region)
	ends := func(js jetstream.JetStream) (ends map[string]uint64) {
		testkit.Await(t, time.Minute, func(ctx context.Context) error {
			ends = map[string]uint64{}
			for _, id := range keyed.CommitLogs(Log, "us-east") {
				s, err := js.Stream(ctx, id.Stream())
				if err != nil {
					return err
				}
				ends[id.Stream()] = s.CachedInfo().State.LastSeq
			}
			return nil
		})
		return ends
	}
	before := ends(js)
	r.Kill(t, "eu-west")
	r.Kill(t, lost)
	r.Wipe(t, lost)
	r.Launch(t, lost)
	after := map[string]uint64{}
	for n := 0; len(after) < keyed.Queues; n++ {
		testkit.Await(t, time.Minute, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			ack, err := js.Publish(ctx, fmt.Sprintf("orders.created.%d", n), nil, jetstream.WithRetryAttempts(0))
			if err != nil {
				return err
			}
			if ack.Sequence <= before[ack.Stream] {
				t.Errorf("I2: offset %d of %s was reused: the log had reached %d", ack.Sequence, ack.Stream, before[ack.Stream])
			}
			after[ack.Stream] = ack.Sequence
			return nil
		})
	}
	r.Restart(t, "eu-west")
	replica := connect(t, r.site(t, "eu-west").Region)
	testkit.Await(t, time.Minute, func(context.Context) error {
		for name, end := range ends(replica) {
			if end < after[name] {
				return fmt.Errorf("eu-west has %s up to %d of %d", name, end, after[name])
			}
		}
		return nil
	})
}
