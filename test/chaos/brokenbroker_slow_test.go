//go:build slow

package chaos

import (
	"context"
	"fmt"
	"os"
	"strings"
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

// A block is corrupted on one of three brokers while it is down. The broker must rebuild its copy instead of serving
// it.
func TestSlowBrokerWithCorruptBlock(t *testing.T) {
	r := StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 3},
		Configure: func(c *configs.Config) { c.Logs[0].Retention.MaxBytes = 12 << 20 }, // makes blocks of 3 MB
	})
	load := StartWorkload(t, r, 400, testkit.Seed(t), "us-east")
	reached(t, load, "us-east", "us-east", 5000)
	broken := r.Master(t, "us-east")
	r.Kill(t, broken)
	progress(t, load)
	damage(t, r.site(t, broken))
	r.Restart(t, broken)
	after(t, 15*time.Second) // copies are compared every three seconds, unless JetStream repairs the block first
	t.Logf("noticed: %t", strings.Contains(r.Output(t, broken), "a copy is corrupt and is being fetched again"))
	promoteAndCheck(t, r, load, broken)
	if strings.Contains(r.Output(t, broken), "the master's copy is corrupt") {
		t.Error("intact copies were reported as corrupt")
	}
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

// damage changes a byte in the middle of the log's first segment on a killed
// broker.
func damage(t *testing.T, s *site) {
	t.Helper()
	path := storetest.Find(t, s.data, eastLog, 1)[0].Path
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		t.Fatal(err)
	}
	one := []byte{0}
	if _, err := file.ReadAt(one, info.Size()/2); err != nil {
		t.Fatal(err)
	}
	one[0] ^= 0x10
	if _, err := file.WriteAt(one, info.Size()/2); err != nil {
		t.Fatal(err)
	}
}
