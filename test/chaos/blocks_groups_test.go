package chaos

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// A cursor finds an entry whose checksum is wrong, and waits for its repair.
func TestGroupWaitsForCorruptEntry(t *testing.T) {
	t.Parallel()
	groupReadsCorruptEntry(t, "us-east", 1, false, true)
}

// A client's consumer skips an entry whose checksum is wrong, and a group then adopts it. After the repair, status reports that
// group, and the command that it prints delivers the entry. A group that has not reached the entry is not reported.
func TestGroupThatSkippedCorruptEntryIsReported(t *testing.T) {
	t.Parallel()
	groupReadsCorruptEntry(t, "us-east", 1, false, false)
}

// groupReadsCorruptEntry damages us-east's log in the region in which a group then consumes it.
func groupReadsCorruptEntry(t *testing.T, region string, brokers int, compressed, cursors bool) {
	const entries = 200
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": brokers}, Configure: func(c *configs.Config) {
		c.Logs[0].Compress, c.Scrub.Rate = compressed, 0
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
		blockDamages["flipped bit"](t, fullBlocks(t, r, node, "us-east")[1], 3_000_001)
	}
	js, received := connect(t, site.Region), map[uint64]bool{}
	const ackWait = 5 * time.Second // a fetch may end before its large messages arrive
	var withheld uint64             // an offset that is not acknowledged
	if cursors {
		run("group", "create", "PASSED", "--topic", "orders.>", "--ack-wait", ackWait.String())
	} else {
		withheld = 1 // a group is not responsible for the offsets before its start
		must.Get(js.CreateConsumer(t.Context(), stream("us-east"), jetstream.ConsumerConfig{Durable: "PASSED", AckWait: ackWait}))(t)
	}
	run("group", "create", "IDLE", "--topic", "orders.>")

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
				if meta, err := m.Metadata(); err == nil && meta.Sequence.Stream != withheld && m.DoubleAck(ctx) == nil {
					received[meta.Sequence.Stream] = true
				}
			}
			if !done() {
				return fmt.Errorf("the group has received %d of %d entries", len(received), entries)
			}
			return nil
		})
	}
	if cursors {
		consumeUntil(func() bool { return len(received) == entries })
		awaitCommandText(t, r, node, "may have skipped", false, "status")
		return
	}
	consumeUntil(func() bool { return received[entries] })
	run("group", "adopt", "PASSED")
	withheld = 0
	consumeUntil(func() bool { return received[1] })
	out, _ := testkit.Run(t, "verify", "--admin", site.Admin) // finds the damage
	t.Logf("the group has received %d of %d entries; verify:\n%s", len(received), entries, out)
	for _, node := range r.Nodes(region) { // the consumer may read any broker's copy
		awaitLogged(t, r, node, "damaged block files were repaired")
	}
	if len(received) == entries {
		t.Fatal("the client's consumer has skipped nothing")
	}

	awaitCommandText(t, r, node, "may have skipped", true, "group", "show", "PASSED")
	out, code := testkit.Run(t, "status", "--admin", site.Admin)
	replay := regexp.MustCompile(`geomq (group reset PASSED [^;]+);`).FindStringSubmatch(out)
	if code == 0 || replay == nil || strings.Contains(out, "IDLE") {
		t.Fatalf("status exits with %d:\n%s", code, out)
	}
	if brokers > 1 { // either command clears the report
		run("group", "accept-loss", "PASSED")
		awaitCommandText(t, r, node, "may have skipped", false, "status")
	}
	run(strings.Fields(replay[1])...)
	consumeUntil(func() bool { return len(received) == entries })
	awaitCommandText(t, r, node, "may have skipped", false, "status")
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
