//go:build slow

package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/internal/testkit"
)

// One of three brokers restarts with an empty disk and later becomes leader.
func TestSlowBrokerLosesDataDirectory(t *testing.T) {
	r := cluster(t, configs.FlushAsync, false)
	load := StartWorkload(t, r, 400, testkit.Seed(t), "us-east")
	reached(t, load, "us-east", "us-east", 1000)
	broken := r.Master(t, "us-east")
	r.Kill(t, broken)
	r.Wipe(t, broken)
	r.Restart(t, broken)
	promoteAndCheck(t, r, load, broken)
}

// A segment is corrupted on one of three brokers while it is down. The broker must repair its copy instead of serving it.
func TestSlowBrokerWithCorruptBlock(t *testing.T) {
	r := cluster(t, configs.FlushSync, false)
	load := StartWorkload(t, r, 400, testkit.Seed(t), "us-east")
	reached(t, load, "us-east", "us-east", 1000)
	broken := r.Master(t, "us-east")
	killAfterCheckpoint(t, r, broken)
	progress(t, load)
	storetest.Corrupt(t, r.site(t, broken).data, eastLog, 500)
	r.Restart(t, broken)
	promoteAndCheck(t, r, load, broken)
	awaitLogged(t, r, broken, restoredText+"other brokers")
}

// promoteAndCheck makes the repaired broker the leader and runs the checker.
func promoteAndCheck(t *testing.T, r *Regions, load *Workload, broken string) {
	t.Helper()
	makeLeader(t, r, load, broken)
	if account := checkConverged(t, r, load); account.Lost.Len() > 0 {
		t.Errorf("I1: %d acknowledged messages were lost", account.Lost.Len())
	}
}

// makeLeader waits until a broker is in sync and makes it the log's leader.
func makeLeader(t *testing.T, r *Regions, load *Workload, broker string) {
	t.Helper()
	inSync(t, r, broker)
	for _, name := range r.Nodes("us-east") {
		if name != broker {
			if out, code := testkit.Run(t, "broker", "drain", name, "--yes", "--admin", r.admin("us-east")); code != 0 && name != r.Nodes("us-east")[2] {
				t.Logf("draining %s: exit code %d\n%s", name, code, out)
			}
		}
	}
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		master, err := r.leader(ctx, "us-east")
		if err == nil && master != broker {
			err = fmt.Errorf("%s leads, not %s", master, broker)
		}
		return err
	})
	progress(t, load)
}
