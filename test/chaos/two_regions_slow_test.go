//go:build slow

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

// elsewhere publishes once, and returns an error unless a region other than lost stores the message.
func (c gatewayClient) elsewhere(ctx context.Context, lost string) error {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	ack, err := c.js.Publish(ctx, "orders.x", []byte("on the way"), jetstream.WithRetryAttempts(0))
	if err == nil && ack.Stream == Log+"@"+lost {
		return fmt.Errorf("%s took it", ack.Stream)
	}
	return err
}

// With two regions and no witness, only an operator can fail over, after confirming that the other region is stopped.
func TestSlowTwoRegionsRequireManualFailover(t *testing.T) {
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(c *configs.Config) { c.Failover.HomeAfter = time.Second }})
	awaitJoined(t, r, "us-east", "eu-west")
	admin := r.site(t, "eu-west").Admin
	if out, code := testkit.Run(t, "failover", "--from", "us-east", "--admin", admin, "--yes"); code != 5 {
		t.Errorf("failover from a reachable region exits with %d:\n%s", code, out)
	}
	r.Kill(t, "us-east")
	after(t, 15*time.Second)
	if s, err := r.RegionStatus(t.Context(), "eu-west", "us-east"); err != nil || s.StandIn != "us-east" {
		t.Errorf("failover without an operator: %s, %v", s, err)
	}
	if out, code := testkit.Run(t, "failover", "--from", "us-east", "--admin", admin, "--yes"); code != 5 || !strings.Contains(out, "--stopped") {
		t.Errorf("failover does not require --stopped: exit code %d\n%s", code, out)
	}
	out, code := testkit.Run(t, "failover", "--from", "us-east", "--stopped", "--admin", admin, "--yes")
	if t.Log(out); code != 0 {
		t.Errorf("exit code %d", code)
	}
	r.AwaitFailover(t, 10*time.Second, "us-east", "eu-west", "eu-west")
	r.Launch(t, "us-east")
	r.AwaitFailover(t, time.Minute, "us-east", "us-east", "us-east", "eu-west")
}
