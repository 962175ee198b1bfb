//go:build slow

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// The power fails while concurrent producers write, and after a reload has changed the log's stream. Every message that
// was acknowledged, or delivered in either region, must survive on the origin's own disk.
func TestSlowGroupCommitSurvivesPowerCuts(t *testing.T) {
	rng := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	r := StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, PowerCuts: true,
	})
	var mu sync.Mutex
	visible := map[uint64]string{}
	observe := func(offset uint64, body []byte) {
		mu.Lock()
		defer mu.Unlock()
		visible[offset] = "orders.created.1 " + string(body)
	}
	awaitVisible := func(n int) {
		testkit.Await(t, time.Minute, func(context.Context) error {
			mu.Lock()
			defer mu.Unlock()
			if len(visible) < n {
				return fmt.Errorf("%d of %d messages are visible", len(visible), n)
			}
			return nil
		})
	}
	for round := range 3 {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var clients sync.WaitGroup
		for _, s := range r.sites {
			var consumer jetstream.Consumer
			js := connect(t, s.Region)
			testkit.Await(t, time.Minute, func(ctx context.Context) (err error) {
				consumer, err = js.CreateConsumer(ctx, stream("us-east"), jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverNewPolicy, AckPolicy: jetstream.AckNonePolicy})
				return err
			})
			messages := must.Get(consumer.Messages())(t)
			context.AfterFunc(ctx, messages.Stop)
			clients.Go(func() {
				for m, err := messages.Next(); err == nil; m, err = messages.Next() {
					if meta, err := m.Metadata(); err == nil {
						observe(meta.Sequence.Stream, m.Data())
					}
				}
			})
		}
		js := connect(t, r.sites[0].Region)
		for producer := range 64 {
			clients.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					body := fmt.Append(nil, round, producer, i, strings.Repeat("x", 3000))
					if ack, err := js.Publish(ctx, "orders.created.1", body); err == nil {
						observe(ack.Sequence, body)
					}
				}
			})
		}
		awaitVisible(500)
		r.reload(t, func(c *configs.Config) { c.Logs[0].Retention.MaxEntries = int64(round+1) << 30 })
		testkit.Await(t, time.Minute, func(ctx context.Context) error {
			s, err := js.Stream(ctx, stream("us-east"))
			if err == nil && s.CachedInfo().Config.MaxMsgs != int64(round+1)<<30 {
				err = fmt.Errorf("reload %d is not applied", round)
			}
			return err
		})
		awaitVisible(3000 + rng.IntN(2000))
		syncs := int(r.sites[0].recorder.syncs.Load())
		r.PowerCut(t, rng, "us-east")
		stop()
		clients.Wait()
		js.Conn().Close()
		r.Kill(t, "eu-west") // or the origin would fetch what it has lost
		r.Restart(t, "us-east")
		checkLoss(t, configs.FlushSync, missing(t, r.sites[0].Region, writtenKeys{streams: map[string]map[uint64]string{stream("us-east"): visible}}))
		if syncs > len(visible)/2 {
			t.Errorf("%d messages took %d fsyncs", len(visible), syncs)
		}
		r.Restart(t, "eu-west")
		clear(visible)
	}
}
