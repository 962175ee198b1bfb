//go:build slow

package chaos

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"geomq/broker"
	"geomq/internal/testkit"
)

// JetStream writes a stream's configuration and its checksum separately. A kill in between, most likely during
// creation, leaves a stream that no longer loads. For each stream of a log, at the origin and at the replica, the log
// must work after the restart and after the next one.
func TestSlowKillDuringStreamCreation(t *testing.T) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store has a file with a log's checksum")
	}
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
	h, written := NewHistory(), 0
	checkReplicates := func(after string, more int) {
		t.Helper()
		publish(t, r, "us-east", more)
		written += more
		for _, region := range r.All() {
			testkit.Await(t, time.Minute, func(ctx context.Context) error {
				ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
				defer cancel()
				logCopy, err := h.readCopyUpTo(ctx, region, stream("us-east"), written)
				if err == nil && len(logCopy.Entries) != written {
					err = fmt.Errorf("%s: %s holds %d of %d", after, region.Name, len(logCopy.Entries), written)
				}
				if err == nil {
					err = h.Check([]LogCopy{logCopy}, nil)
				}
				return err
			})
		}
	}
	checkReplicates("at first", 1100) // one sealed block
	const nothing = ""                // one more restart, without damage
	for _, region := range []string{"us-east", "eu-west"} {
		for _, torn := range []string{"ORDERS@us-east", "GEOMQ-SEALS-ORDERS@us-east", nothing} {
			sum := filepath.Join(r.site(t, region).data, "jetstream", "APP", "streams", torn, "meta.sum")
			if torn != nothing { // the seal stream is created with the first seal
				testkit.Await(t, time.Minute, func(context.Context) error { _, err := os.Stat(sum); return err })
			}
			r.Kill(t, region)
			if torn != nothing {
				if err := os.Remove(sum); err != nil {
					t.Fatal(err)
				}
			}
			r.Restart(t, region)
			checkReplicates(fmt.Sprintf("%s was torn in %s", cmp.Or(torn, "nothing"), region), 100)
		}
	}
	verified(t, r)
}
