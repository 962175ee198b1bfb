package chaos

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
)

func compressedAndSynced(c *configs.Config) {
	compress(c)
	c.Logs[0].Flush = configs.FlushSync
}

// awaitCompressed waits until a node has compressed the first block file of us-east's log.
func awaitCompressed(t *testing.T, r *Regions, node string) {
	t.Helper()
	testkit.Await(t, convergeTimeout, func(context.Context) error {
		full := fullBlocks(t, r, node, "us-east")
		if len(full) == 0 {
			return fmt.Errorf("%s has no full block", node)
		}
		path := full[0]
		if data, err := os.ReadFile(path); !bytes.HasPrefix(data, []byte("cmp")) {
			return fmt.Errorf("%s is not compressed: %v", path, err)
		}
		return nil
	})
}

// fillWithRetries publishes the entries from first to last at a node, and retries each until it is acknowledged. About
// eighty fill a block.
func fillWithRetries(t *testing.T, node Region, h *History, first, last int) {
	t.Helper()
	js := connect(t, node)
	body := make([]byte, largeBody)
	for i := first; i <= last; i++ {
		key := fmt.Sprintf(holeKey, i)
		rand.Read(body) // a file that shrinks much would end before the truncation
		h.Sent(key)
		testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			ack, err := js.Publish(ctx, "orders.created.1", body, jetstream.WithMsgID(key))
			if err == nil {
				h.Acked(key, ack.Sequence)
			}
			return err
		})
	}
}

// restartAll stops all nodes, and then starts them again.
func restartAll(t *testing.T, r *Regions, stop func(node string)) {
	t.Helper()
	for _, s := range r.sites {
		stop(s.Name)
	}
	for _, s := range r.sites {
		s.launch(t)
	}
	for _, s := range r.sites {
		s.awaitReady(t)
	}
}

// After a kill, each broker truncates its copy to its last Raft snapshot. No other region could restore the messages.
func TestKilledClusterKeepsCompressedBlock(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east"}, Brokers: map[string]int{"us-east": 3}, Configure: compressedAndSynced})
	h := holeHistory()
	first := r.sites[0]
	fillWithRetries(t, first.Region, h, 1, 40)
	restartAll(t, r, func(node string) { shutDown(t, r, node) }) // takes a snapshot in the middle of the first block
	fillWithRetries(t, first.Region, h, 41, 90)
	for _, s := range r.sites {
		awaitCompressed(t, r, s.Name)
	}
	restartAll(t, r, func(node string) { r.Kill(t, node) })
	fillWithRetries(t, first.Region, h, 91, 95)
	awaitRepaired(t, r, h, 95, first.Name)
}
