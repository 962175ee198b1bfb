package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// A wiped region that published nothing replicates the other logs again, at the same offsets.
func TestWipedReplicaCatchesUp(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
	publish(t, r, "us-east", 1500)
	h := NewHistory()
	whole := func(region Region) func(context.Context) error {
		return func(ctx context.Context) error {
			logCopy, err := h.readCopyUpTo(ctx, region, stream("us-east"), 1500)
			if err == nil && len(logCopy.Entries) != 1500 {
				err = fmt.Errorf("%s holds %d of 1500", region.Name, len(logCopy.Entries))
			}
			if err == nil {
				err = h.Check([]LogCopy{logCopy}, nil)
			}
			return err
		}
	}
	for _, region := range r.All() {
		testkit.Await(t, 20*time.Second, whole(region))
	}
	r.Kill(t, "eu-west")
	r.Wipe(t, "eu-west")
	r.Restart(t, "eu-west")
	testkit.Await(t, 20*time.Second, whole(r.All()[1]))
	verified(t, r)
}

// Regions become unreachable to each other during a gossip partition, and rejoin afterwards.
func TestGossipPartitionHeals(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, CutGossip: true})
	sees := func(n int) func(context.Context) error {
		return func(context.Context) error {
			for _, region := range r.All() {
				out, code := testkit.Run(t, "region", "ls", "--json", "--admin", region.Admin)
				if alive := strings.Count(out, `"boot"`); code != 0 || alive != n {
					return fmt.Errorf("%s sees %d nodes: exit code %d\n%s", region.Name, alive, code, out)
				}
			}
			return nil
		}
	}
	testkit.Await(t, 20*time.Second, sees(2))
	r.Cut(t, "us-east", "eu-west", CutBlackHole)
	testkit.Await(t, 30*time.Second, sees(1))
	r.Heal(t, "us-east", "eu-west")
	testkit.Await(t, 30*time.Second, sees(2))
}

func publish(t *testing.T, r *Regions, region string, n int) {
	t.Helper()
	out, code := testkit.Run(t, "pub", "orders.created.1", "x", "--count", fmt.Sprint(n), "--admin", r.site(t, region).Admin, "--region", region)
	if code != 0 {
		t.Fatalf("pub: %d\n%s", code, out)
	}
}

func verified(t *testing.T, r *Regions) {
	t.Helper()
	testkit.Await(t, 30*time.Second, func(context.Context) error {
		out, code := testkit.Run(t, "verify", "--admin", r.All()[0].Admin)
		if code != 0 {
			return fmt.Errorf("geomq verify exits with %d:\n%s", code, out)
		}
		return nil
	})
}
