//go:build slow

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
)

// The number of queues changes repeatedly under load, and the region is killed during each change. The operation still
// completes, no acknowledged message is lost, and every region keeps the order of each key.
func TestSlowQueueChangesSurviveKills(t *testing.T) {
	seed := testkit.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	r := StartRegions(t, Options{
		Regions:   []string{"us-east", "eu-west"},
		Configure: func(c *configs.Config) { c.Logs[0].Queues, c.Logs[0].Key.Token = 2, 3 },
	})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	written := make(chan writtenKeys)
	js := connect(t, r.All()[0])
	go func() { written <- writeKeys(ctx, js) }()
	for queues, i := 2, 0; i < 12; i++ {
		queues = 1 + (queues+rng.IntN(4))%5
		command := []string{"log", "queues", Log, strconv.Itoa(queues), "--region", "us-east", "--yes", "--admin", r.admin("us-east")}
		testkit.Start(t, command...)
		after(t, time.Duration(rng.Int64N(int64(400*time.Millisecond))))
		r.Kill(t, "us-east")
		r.Restart(t, "us-east")
		command[len(command)-1] = r.admin("us-east")
		testkit.Await(t, time.Minute, func(context.Context) error {
			if out, code := testkit.Run(t, command...); code != 0 {
				return fmt.Errorf("%v: exit code %d: %s", command, code, out)
			}
			return nil
		})
	}
	stop()
	acked := <-written
	for _, region := range r.All() {
		testkit.Await(t, time.Minute, func(ctx context.Context) error { return checkKeyOrder(ctx, region, acked.keys) })
	}
}

// writtenKeys holds the acknowledged messages of writeKeys.
type writtenKeys struct {
	keys    map[string][]int             // numbers by subject, in their order
	streams map[string]map[uint64]string // subject and number by stream and offset
	pause   time.Duration                // longest gap between acknowledgements
}

func (w writtenKeys) count() (all int) {
	for _, numbers := range w.keys {
		all += len(numbers)
	}
	return all
}

// writeKeys publishes ascending numbers on twenty subjects until ctx is cancelled. Each subject rotates through the
// clients.
func writeKeys(ctx context.Context, clients ...jetstream.JetStream) writtenKeys {
	return writeKeysTo(ctx, "orders.created.", clients...)
}

func writeKeysTo(ctx context.Context, topic string, clients ...jetstream.JetStream) writtenKeys {
	w := writtenKeys{keys: map[string][]int{}, streams: map[string]map[uint64]string{}}
	last := time.Now()
	for n := 1; ctx.Err() == nil; n++ {
		subject := topic + strconv.Itoa(n%20)
		trying, cancel := context.WithTimeout(ctx, time.Second)
		ack, err := clients[n/20%len(clients)].Publish(trying, subject, []byte(strconv.Itoa(n)), jetstream.WithRetryAttempts(0))
		cancel()
		if err != nil {
			<-time.After(time.Millisecond)
			continue
		}
		w.pause, last = max(w.pause, time.Since(last)), time.Now()
		w.keys[subject] = append(w.keys[subject], n)
		if w.streams[ack.Stream] == nil {
			w.streams[ack.Stream] = map[uint64]string{}
		}
		w.streams[ack.Stream][ack.Sequence] = fmt.Sprintf("%s %d", subject, n)
	}
	return w
}

// checkKeyOrder follows a log in a region until all acknowledged messages have arrived, in order per subject. It
// ignores unacknowledged messages.
func checkKeyOrder(ctx context.Context, region Region, acked map[string][]int) error {
	left, all := map[string][]int{}, 0
	for subject, numbers := range acked {
		left[subject] = numbers
		all += len(numbers)
	}
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	done := errors.New("all messages have arrived")
	count := all
	err := client.Follow(ctx, client.FollowConfig{URL: region.NATS, Log: Log, Origins: []geo.Region{"us-east"}}, func(one client.Received) error {
		number, _ := strconv.Atoi(string(one.Body))
		next := left[one.Subject]
		if at := slices.Index(next, number); at > 0 {
			return fmt.Errorf("%d of %s comes before %d", number, one.Subject, next[0])
		} else if at == 0 {
			left[one.Subject] = next[1:]
			if count--; count == 0 {
				return done
			}
		}
		return nil
	})
	if errors.Is(err, done) {
		return nil
	}
	return fmt.Errorf("%s shows all but %d of %d: %w", region.Name, count, all, err)
}
