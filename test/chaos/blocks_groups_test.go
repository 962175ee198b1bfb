package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
)

// A cursor finds an entry whose checksum is wrong, and waits for its repair.
func TestGroupWaitsForCorruptEntry(t *testing.T) {
	t.Parallel()
	groupReadsCorruptEntry(t, "us-east", 1, false)
}

// groupReadsCorruptEntry damages us-east's log in the region in which a group then consumes it.
func groupReadsCorruptEntry(t *testing.T, region string, brokers int, compressed bool) {
	const entries = 200
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": brokers}, Configure: func(c *configs.Config) {
		c.Logs[0].Uncompressed, c.Scrub.Rate = !compressed, 0
	}})
	node := r.Nodes(region)[0]
	h, site := holeHistory(), r.site(t, node)
	run := func(args ...string) {
		t.Helper()
		if out, code := testkit.Run(t, append(args, "--yes", "--admin", site.Admin)...); code != 0 {
			t.Fatal(out)
		}
	}
	fillAt(t, r.site(t, r.Nodes("us-east")[0]).Region, h, 1, entries, largeBody)
	holds(t, r, h, "eu-west", entries)
	for _, node := range r.Nodes(region) {
		shutDown(t, r, node) // empties the server's cache
		r.Restart(t, node)
		damageSpan(t, r, node, 1, "flipped bit")
	}
	js, received := connect(t, site.Region), map[uint64]bool{}
	const ackWait = 5 * time.Second // a fetch may end before its large messages arrive
	run("group", "create", "PASSED", "--topic", "orders.>", "--ack-wait", ackWait.String())

	consumeUntil := func(done func() bool) {
		t.Helper()
		testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
			c, err := js.Consumer(ctx, stream("us-east"), "PASSED")
			if err != nil {
				return err
			}
			batch, err := c.Fetch(entries, jetstream.FetchMaxWait(time.Second))
			if err != nil {
				return err
			}
			for m := range batch.Messages() {
				if meta, err := m.Metadata(); err == nil && m.DoubleAck(ctx) == nil {
					received[meta.Sequence.Stream] = true
				}
			}
			if !done() {
				return fmt.Errorf("the group has received %d of %d entries", len(received), entries)
			}
			return nil
		})
	}
	consumeUntil(func() bool { return len(received) == entries })
}

func awaitLogged(t *testing.T, r *Regions, node, text string) {
	t.Helper()
	testkit.Await(t, time.Minute, func(context.Context) error {
		if !strings.Contains(r.Output(t, node), text) {
			return fmt.Errorf("%s has not logged %q", node, text)
		}
		return nil
	})
}
