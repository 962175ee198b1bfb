package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// An origin loses its disk while its only replica is down, and an operator opens it without the epochs that the replica knows.
// When the replica returns, its link halts with a reason. `log repair` rebuilds the replica and moves its old entries to the ledger, so neither side
// loses data.
func TestWipedOriginConflictsWithReplica(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
	r.Kill(t, "us-east")
	r.RestoreImage(t, "us-east", r.Image(t, "us-east")) // begins a second epoch
	r.Restart(t, "us-east")
	publish(t, r, "us-east", 500)
	old := NewHistory()
	holds(t, r, old, "eu-west", 500)

	r.Kill(t, "eu-west")
	r.Kill(t, "us-east")
	r.Wipe(t, "us-east")
	r.Launch(t, "us-east")
	testkit.Await(t, 30*time.Second, func(ctx context.Context) error {
		out, code := testkit.Run(t, "region", "open", "us-east", "--dry-run", "--admin", r.site(t, "us-east").Admin)
		if code != 0 || !strings.Contains(out, stream("us-east")) || !strings.Contains(out, "GEOMQ@us-east") {
			return fmt.Errorf("geomq region open exits with %d:\n%s", code, out)
		}
		return nil
	})
	runOperation(t, r, "region", "open", "us-east")
	r.site(t, "us-east").awaitReady(t)
	publish(t, r, "us-east", 1100)
	r.Restart(t, "eu-west")
	r.AwaitLink(t, 30*time.Second, "eu-west", "us-east", "halted", func(l api.Link) bool {
		return l.State == api.LinkHalted && l.Cause == "epochs"
	})
	holds(t, r, old, "eu-west", 500)

	steps := runOperation(t, r, "log", "repair", stream("us-east"), "--region", "eu-west", "--dry-run")
	if !strings.Contains(steps, "ledger") {
		t.Errorf("the steps don't mention the ledger:\n%s", steps)
	}
	holds(t, r, old, "eu-west", 500)
	runOperation(t, r, "log", "repair", stream("us-east"), "--region", "eu-west")
	holds(t, r, NewHistory(), "eu-west", 1100)
	records, err := r.ledger(t, "eu-west")
	if err != nil || len(records) != 500 {
		t.Errorf("the ledger of eu-west holds %d entries, not 500: %v", len(records), err)
	}
	verified(t, r)
}

// holds waits until region holds n entries of us-east's log that are consistent with h.
func holds(t *testing.T, r *Regions, h *History, region string, n int) {
	t.Helper()
	testkit.Await(t, 30*time.Second, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		logCopy, err := h.readCopyUpTo(ctx, r.site(t, region).Region, stream("us-east"), n)
		if err == nil && len(logCopy.Entries) != n {
			err = fmt.Errorf("%s holds %d entries, not %d", region, len(logCopy.Entries), n)
		}
		if err == nil {
			err = h.Check([]LogCopy{logCopy}, nil)
		}
		return err
	})
}

// runOperation runs a mutating command with --yes and requires it to succeed.
func runOperation(t *testing.T, r *Regions, command ...string) string {
	t.Helper()
	out, code := testkit.Run(t, append(command, "--yes", "--admin", r.All()[0].Admin)...)
	if code != 0 {
		t.Fatalf("geomq %s exited with code %d:\n%s", strings.Join(command, " "), code, out)
	}
	return out
}
