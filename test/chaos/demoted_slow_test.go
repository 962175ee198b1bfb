//go:build slow

package chaos

import (
	"context"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// TestSlowRegionRemovalAfterMasterWasDemoted: a former master must stop voting, or it waits for ever for the change of voters.
func TestSlowRegionRemovalAfterMasterWasDemoted(t *testing.T) {
	r := StartRegions(t, Options{Brokers: map[string]int{"us-east": 2}, Configure: fastFailback})
	awaitJoined(t, r, "us-east", "eu-west", "ap-south")
	r.Stop(t, "us-east-1")
	js := connect(t, r.site(t, "us-east-2").Region)
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		_, err := js.Publish(ctx, "orders.created", nil)
		return err
	})
	r.Continue(t, "us-east-1")
	for _, at := range []string{"eu-west", "ap-south"} {
		r.AwaitFailover(t, time.Minute, "us-east", "us-east", at)
	}
	removal := testkit.Start(t, "region", "remove", "ap-south", "--yes", "--admin", r.admins())
	if removal.Wait(t, time.Minute); removal.ExitCode() != 0 {
		t.Fatal(removal.Output())
	}
}
