package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// A hard limit at the origin removes entries that a stopped replica still needs. The link halts and names the gap. The
// replica serves nothing beyond it until an operator accepts the gap.
func TestRetentionOvertakesStoppedReplica(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(c *configs.Config) {
		c.Logs[0].Retention = configs.Retention{MaxEntries: 200, Hard: true}
	}})
	publish(t, r, "us-east", 100)
	h := NewHistory()
	ends := func(n uint64) {
		t.Helper()
		testkit.Await(t, 20*time.Second, func(ctx context.Context) error {
			logCopy, err := h.ReadCopy(ctx, r.All()[1], stream("us-east"))
			if err == nil && lastOf(logCopy) != n {
				err = fmt.Errorf("eu-west ends at %d, not at %d", lastOf(logCopy), n)
			}
			return err
		})
	}
	ends(100)
	r.Kill(t, "eu-west")
	publish(t, r, "us-east", 600)
	r.Restart(t, "eu-west")
	l := r.AwaitLink(t, 20*time.Second, "eu-west", "us-east", "halted", func(l api.Link) bool { return l.State == api.LinkHalted })
	if l.Cause != "trimmed" || !strings.Contains(l.Reason, "101") || !strings.Contains(l.Reason, "500") {
		t.Errorf("the link halted with %s: %s; want offsets 101 to 500", l.Cause, l.Reason)
	}
	ends(100)
	runOperation(t, r, "link", "accept-gap", stream("us-east"), "--region", "eu-west")
	ends(700)
	r.AwaitLink(t, 20*time.Second, "eu-west", "us-east", "streaming", func(l api.Link) bool { return l.State == api.LinkStreaming })
}
