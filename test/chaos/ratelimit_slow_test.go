//go:build slow

package chaos

import (
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// On an 80 ms, 100 Mbit/s path, replication to eu-west is limited to 1 MB/s, including protocol overhead. `link
// explain` attributes the lag to the rate limit, and to the network once that is slower.
func TestSlowRateLimitOnHighLatencyPath(t *testing.T) {
	const allowed = 1e6
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
	r.AwaitLink(t, time.Minute, "eu-west", "us-east", "streaming", func(l api.Link) bool { return l.State == api.LinkStreaming })
	r.Rate(t, "us-east", "eu-west", 12_500_000)
	path := r.path(t, "eu-west", "us-east").Open(80 * time.Millisecond)
	r.retryOperation(t, "us-east", "link", "set", "us-east:eu-west", "--max-rate", "1MB/s", "--reason", "a test", "--yes")
	publishBulk(t, r, 30_000)
	after(t, time.Second)
	before, began := path.Bytes(), time.Now()
	after(t, 10*time.Second)
	if rate := float64(path.Bytes()-before) / time.Since(began).Seconds(); math.Abs(rate-allowed) > allowed/20 {
		t.Errorf("got %.0f bytes/s on the path, want %.0f", rate, allowed)
	}
	r.awaitBottleneck(t, api.HeldByCap)
	r.retryOperation(t, "eu-west", "link", "unset", "us-east:eu-west", "--yes")
	r.awaitBottleneck(t, api.HeldByNothing)
	r.Rate(t, "us-east", "eu-west", 200_000)
	publishBulk(t, r, 8000) // fits into the credit window,
	after(t, 4*time.Second) // so heartbeats queue behind it
	r.awaitBottleneck(t, api.HeldByPath)
}

// publishBulk publishes n incompressible messages of 1 KB in us-east.
func publishBulk(t *testing.T, r *Regions, n int) {
	t.Helper()
	js := connect(t, r.All()[0])
	for i := range n {
		body := make([]byte, 1000)
		_, _ = rand.Read(body) // it never fails
		if _, err := js.PublishAsync("orders.x", body, jetstream.WithStallWait(time.Minute)); err != nil {
			t.Fatalf("message %d: %v", i, err)
		}
	}
	select {
	case <-js.PublishAsyncComplete():
	case <-time.After(time.Minute):
		t.Fatal("not all messages are acknowledged")
	}
}

// awaitBottleneck waits until `link explain` names the given cause for the lag of eu-west.
func (r *Regions) awaitBottleneck(t *testing.T, by api.Bottleneck) {
	t.Helper()
	testkit.Await(t, 40*time.Second, func(context.Context) error {
		var e api.Explanation
		if err := r.view(t, "us-east", &e, "link", "explain", "us-east:eu-west"); err != nil || e.By != by {
			return fmt.Errorf("%v: want bottleneck %s: %+v", err, by, e)
		}
		t.Logf("%+v", e)
		return nil
	})
}
