//go:build slow

package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// retryOperation repeats a command at a region until it succeeds.
func (r *Regions) retryOperation(t *testing.T, at string, op ...string) {
	t.Helper()
	testkit.Await(t, 3*time.Minute, func(context.Context) error {
		if out, code := testkit.Run(t, append(op, "--admin", r.admin(at))...); code != 0 {
			return fmt.Errorf("geomq %v exits with %d:\n%s", op, code, out)
		}
		return nil
	})
}

// A region is removed while another one dies, and is added again right after that one restarts. All regions agree on
// the voters and can make decisions.
func TestSlowRegionRemovalDuringFailure(t *testing.T) {
	r := StartRegions(t, Options{Configure: fastFailback})
	all := []string{"us-east", "eu-west", "ap-south"}
	awaitJoined(t, r, all...)
	r.Kill(t, "ap-south")
	r.AwaitFailover(t, time.Minute, "ap-south", "us-east", "us-east", "eu-west")
	r.retryOperation(t, "us-east", "region", "remove", "ap-south", "--lost", "--dry-run")
	op := testkit.Start(t, "region", "remove", "ap-south", "--lost", "--yes", "--admin", r.admin("us-east"))
	testkit.Await(t, time.Minute, func(context.Context) error {
		out, _ := testkit.Run(t, "events", "--kind", "region.changed", "--admin", r.admin("us-east"))
		if !strings.Contains(out, "no longer part of the deployment") {
			return fmt.Errorf("the region is not removed: %s; %s", out, op.Output())
		}
		return nil
	})
	r.Kill(t, "eu-west")
	op.Wait(t, 3*time.Minute)

	r.Launch(t, "ap-south")
	r.Launch(t, "eu-west")
	r.retryOperation(t, "us-east", "region", "remove", "ap-south", "--yes")
	r.retryOperation(t, "us-east", "region", "add", "ap-south", "--yes")
	r.AwaitFailover(t, 3*time.Minute, "ap-south", "ap-south", all...)
	r.AwaitFailover(t, 3*time.Minute, "eu-west", "eu-west", all...)
	r.retryOperation(t, "eu-west", "region", "drain", "eu-west", "--yes")
	r.AwaitFailover(t, time.Minute, "eu-west", "ap-south", all...)
}
