//go:build slow && linux

package chaos

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
)

// The disk of the leader of three brokers fills up. The others continue, and the broker recovers once space is freed.
func TestSlowBrokerDiskFull(t *testing.T) {
	diskBreaks(t, func(t *testing.T, d *volume) (repair func()) {
		ballast := filepath.Join(d.dir, "ballast")
		d.fill(t, ballast)
		return func() {
			if err := os.Remove(ballast); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// The kernel makes the leader's disk read-only (EROFS) after an error, until it is remounted.
func TestSlowBrokerDiskReadOnly(t *testing.T) {
	diskBreaks(t, func(t *testing.T, d *volume) (repair func()) {
		d.abort(t)
		return nil
	})
}

// diskBreaks breaks the leader's disk under load. If the fault returns no repair function, the broker is killed and
// restarted on the remounted disk.
func diskBreaks(t *testing.T, how func(*testing.T, *volume) (repair func())) {
	r := cluster(t, configs.FlushAsync, false)
	load := StartWorkload(t, r, 400, testkit.Seed(t), "us-east")
	reached(t, load, "us-east", "us-east", 1000)
	broken := r.Master(t, "us-east")
	r.Kill(t, broken)
	r.Wipe(t, broken)
	disk := newVolume(t, r.site(t, broken).data)
	r.Restart(t, broken)
	makeLeader(t, r, load, broken)
	for _, name := range r.Nodes("us-east") {
		if out, code := testkit.Run(t, "broker", "drain", name, "--undo", "--yes", "--admin", r.admin("us-east")); name != broken && code != 0 {
			t.Fatalf("exit code %d\n%s", code, out)
		}
	}
	t.Cleanup(func() {
		if t.Failed() {
			for _, name := range r.Nodes("us-east") {
				t.Logf("output of %s:\n%s", name, r.Output(t, name))
			}
		}
	})

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	load.Histories["us-east"].Sent("") // by the observer, whose messages have no key
	timers, o := watchTimers(), observe(ctx, t, r, "us-east")
	repair := how(t, disk)
	for range 10 { // long enough to detect the fault, hand over and retry
		after(t, time.Second)
		progress(t, load)
	}
	stop()
	if repair == nil { // it has no usable copy, so a rollout must not stop another broker
		o.expectUnready(t, broken)
	}
	o.check(t, timers)
	if out, code := testkit.Run(t, "status", "--admin", r.admin("us-east")); code == 0 || !strings.Contains(out, broken) {
		t.Errorf("status ends with %d and does not name %s:\n%s", code, broken, out)
	}
	if repair != nil {
		repair()
	} else {
		r.Kill(t, broken)
		disk.remount(t)
		r.Restart(t, broken)
	}
	promoteAndCheck(t, r, load, broken)
	if n := strings.Count(r.Output(t, broken), "restarting the broker"); n > 20 {
		t.Errorf("the broker was started again %d times", n)
	}
}
