//go:build slow

package node_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/testkit"
)

// TestSlowSealsAreWrittenUnderSustainedLoad: sealing yields to busy producers, but only for a
// bounded time. The test is not parallel, because sys.ProducersBusy applies to the whole process.
func TestSlowSealsAreWrittenUnderSustainedLoad(t *testing.T) {
	w := newDeployment(t, nil, "us-east", "eu-west")
	id := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	js := w.client("us-east")
	w.holds("eu-west", id.Stream(), 0)

	defer sys.NoteProducerWrite(-time.Hour) // later tests start with idle producers
	var load sync.WaitGroup
	defer load.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	load.Go(func() { sustainLoad(ctx, t, js) })

	// The first block may be sealed before the load is detected. Each later target is a
	// block that was still empty when the previous target was found sealed.
	target := geo.Block(0)
	for range 3 {
		for _, region := range []geo.Region{"us-east", "eu-west"} {
			testkit.Await(t, time.Minute, func(ctx context.Context) error {
				log, err := w.nodes[region].Broker().Lookup(ctx, id)
				if err != nil {
					return err
				}
				if newest, ok, err := log.SealedTo(ctx); err != nil || !ok || newest < target {
					return fmt.Errorf("%s has no seal for block %d: newest %d, found %t, %v", region, target, newest, ok, err)
				}
				return nil
			})
		}
		ack, err := js.Publish(t.Context(), "orders.created", nil)
		if err != nil {
			t.Fatal(err)
		}
		target = geo.BlockOf(geo.Offset(ack.Sequence)) + 1
	}
}

// sustainLoad publishes up to 10,000 messages per second until ctx ends. It marks producers as
// busy itself, so that the test does not depend on the rate that the machine can reach.
func sustainLoad(ctx context.Context, t *testing.T, js jetstream.JetStream) {
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for {
		sys.NoteProducerWrite(time.Minute)
		for range 100 {
			if err := js.Conn().Publish("orders.created", []byte("x")); err != nil {
				t.Error(err)
				return
			}
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}
