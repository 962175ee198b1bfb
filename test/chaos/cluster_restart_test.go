package chaos

import (
	"context"
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// fillWithRetries publishes the entries from first to last at a node, and retries each until it is acknowledged.
func fillWithRetries(t *testing.T, node Region, h *History, first, last int) {
	t.Helper()
	js := connect(t, node)
	body := make([]byte, largeBody)
	for i := first; i <= last; i++ {
		key := fmt.Sprintf(holeKey, i)
		rand.Read(body) // incompressible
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

// All brokers are killed with some entries in segments and others only in the WAL. No other region could restore them.
func TestKilledClusterKeepsEntriesAroundACheckpoint(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east"}, Brokers: map[string]int{"us-east": 3}})
	h := holeHistory()
	first := r.sites[0]
	fillWithRetries(t, first.Region, h, 1, 40)
	restartAll(t, r, func(node string) { shutDown(t, r, node) }) // writes a checkpoint
	fillWithRetries(t, first.Region, h, 41, 90)
	restartAll(t, r, func(node string) { r.Kill(t, node) })
	fillWithRetries(t, first.Region, h, 91, 95)
	awaitRepaired(t, r, h, 95, first.Name)
}
