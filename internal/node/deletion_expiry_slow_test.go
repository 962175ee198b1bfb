//go:build slow

package node_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// Records expire in the origin and its replica. A wiped replica and a wiped origin continue with the same numbers, and
// do not fetch the expired records.
func TestSlowDeletionsExpireWithRetention(t *testing.T) {
	const records, entries = 300, 3000
	w := newDeployment(t, longOpenWait(t), "us-east", "eu-west")
	w.publish(w.client("us-east"), entries)
	for n := range geo.Offset(records) {
		wantOutcome(t, 1)(w.delete(one(2 + 2*n)))
	}
	wantOutcome(t, 1)(w.delete(one(2500)))
	w.holds("eu-west", orders.Stream(), entries)
	w.awaitDeletions("eu-west", records+1)
	wantOutcome(t, 2000-records)(w.nodes["us-east"].Backend().Purge(t.Context(), api.PurgeRequest{Log: orders.Stream(), Before: 2001}, ignoreSteps))
	awaitExpired := func(region geo.Region) {
		t.Helper()
		testkit.Await(t, time.Minute, func(ctx context.Context) error {
			page, err := w.nodes[region].Deletions(ctx, orders)
			if err == nil && (len(page) == 0 || page[0].Number != records) {
				err = fmt.Errorf("%s has %d deletions", region, len(page))
			}
			return err
		})
	}
	awaitExpired("us-east")
	awaitExpired("eu-west")
	for i, region := range []geo.Region{"eu-west", "us-east"} {
		w.stop(region)
		if err := os.RemoveAll(w.cfgs[region].Data); err != nil {
			t.Fatal(err)
		}
		w.start(region)
		w.await(region)
		awaitExpired(region)
		testkit.Await(t, time.Minute, func(context.Context) error {
			_, err := w.delete(one(2600 + geo.Offset(i)))
			return err
		})
		w.awaitDeletions("us-east", records+2+uint64(i))
		w.awaitDeletions("eu-west", records+2+uint64(i))
		if got := len(w.awaitEqual("us-east", "eu-west")); got != entries-2000-2-i {
			t.Errorf("%d entries are left after %s was wiped", got, region)
		}
	}
}
