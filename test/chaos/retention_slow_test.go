//go:build slow

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"geomq/client"
	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
	"geomq/internal/testkit"
)

// Nodes are killed while a log keeps only 20 messages, and its group has a member only now and then. A hard limit shows that the
// checker notices what retention removes too early.
func TestSlowRetentionWaitsUnderFaults(t *testing.T) {
	t.Parallel()
	for _, hard := range []bool{false, true} {
		t.Run(fmt.Sprintf("hard=%t", hard), func(t *testing.T) {
			t.Parallel()
			r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 3}, Configure: func(c *configs.Config) {
				c.Logs[0].Retention = configs.Retention{MaxEntries: 20, Hard: hard}
			}})
			awaitJoined(t, r, "us-east", "eu-west")
			runOperation(t, r, "group", "create", "BILLING", "--topic", Topic, "--ack-wait", "2s")
			w := &expiringWorkload{regions: r, history: Retention{Acknowledged: map[string]bool{}, Processed: map[string]bool{}}}
			w.runUnderFaults(t, rand.New(rand.NewPCG(testkit.Seed(t), 0)))
			if hard {
				w.work(t.Context(), 3*time.Second)
				if w.check(t) == nil {
					t.Error("the checker finds nothing")
				}
				return
			}
			testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
				w.work(ctx, 2*time.Second)
				return w.check(t)
			})
			for _, region := range r.All() {
				testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
					kept, err := NewHistory().ReadCopy(ctx, region, stream("us-east"))
					if err == nil && len(kept.Entries) != 20 {
						err = fmt.Errorf("%s keeps %d entries", region.Name, len(kept.Entries))
					}
					return err
				})
			}
		})
	}
}

type expiringWorkload struct {
	regions *Regions
	mu      sync.Mutex // guards history
	history Retention
}

func (w *expiringWorkload) runUnderFaults(t *testing.T, rng *rand.Rand) {
	producer, err := client.NewProducer(t.Context(), client.ProducerConfig{URL: w.regions.All()[0].NATS})
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	ctx, stop := context.WithCancel(t.Context())
	var producing sync.WaitGroup
	defer producing.Wait()
	defer stop()
	producing.Go(func() {
		for i := 0; sys.Sleep(ctx, 10*time.Millisecond); i++ {
			body := fmt.Sprint(i)
			if _, err := producer.Produce(ctx, client.Message{Subject: "orders.created.1", Body: []byte(body)}); err == nil {
				w.record(w.history.Acknowledged, body)
			}
		}
	})
	brokers := w.regions.Nodes("us-east")
	for _, victim := range []string{"eu-west", brokers[rng.IntN(3)], "eu-west", brokers[rng.IntN(3)]} {
		w.regions.Kill(t, victim)
		sys.Sleep(ctx, time.Duration(1000+rng.IntN(2000))*time.Millisecond)
		w.work(ctx, time.Second)
		w.regions.Restart(t, victim)
	}
}

func (w *expiringWorkload) record(into map[string]bool, body string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	into[body] = true
}

// work runs a member for some time.
func (w *expiringWorkload) work(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	_ = client.Work(ctx, client.WorkConfig{URL: w.regions.All()[0].NATS, Group: "BILLING"}, func(_ context.Context, r client.Received) error {
		w.record(w.history.Processed, string(r.Body))
		return nil
	})
}

func (w *expiringWorkload) check(t *testing.T) error {
	link, err := w.regions.Link(t, "eu-west", "us-east")
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil && link.State == api.LinkHalted {
		w.history.Halted = []string{"us-east:eu-west: " + link.Reason}
	}
	return w.history.Check()
}
