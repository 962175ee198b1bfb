//go:build slow

package chaos

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/nats-io/nats.go"

	"geomq/configs"
	"geomq/geo/states"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

// awaitFailoverReason waits until us-east has failed over to eu-west, and checks the reason.
func (r *Regions) awaitFailoverReason(t *testing.T, reason string) {
	t.Helper()
	began := time.Now()
	r.AwaitFailover(t, 45*time.Second, "us-east", "eu-west", "eu-west", "ap-south")
	s, err := r.RegionStatus(t.Context(), "eu-west", "us-east")
	if err != nil || s.State != states.Down || !strings.Contains(s.Reason, reason) {
		t.Fatalf("%s, %v; want the reason %q", s, err, reason)
	}
	t.Logf("failover after %v", time.Since(began))
}

func TestSlowRegionFailsOverOnlyWithoutQuorum(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Brokers: map[string]int{"us-east": 3}, Configure: fastFailback})
	awaitJoined(t, r, "us-east", "eu-west", "ap-south")
	nodes := r.Nodes("us-east")
	for _, node := range nodes {
		r.Kill(t, node)
		r.Launch(t, node)
		r.site(t, node).awaitReady(t)
	}
	r.Stop(t, nodes[0])
	time.Sleep(15 * time.Second) // longer than a failover takes
	if s, err := r.RegionStatus(t.Context(), "eu-west", "us-east"); err != nil || s.Term != 0 {
		t.Fatalf("failover although two brokers were running: %s, %v", s, err)
	}
	r.Stop(t, nodes[1])
	r.awaitFailoverReason(t, "no quorum")
	r.Continue(t, nodes[0])
	r.Continue(t, nodes[1])
	r.AwaitFailover(t, time.Minute, "us-east", "us-east", "eu-west", "ap-south")
}

// limitFileSize makes a node's writes fail beyond that position of any file.
func (r *Regions) limitFileSize(t *testing.T, node string, size uint64) {
	t.Helper()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit); err != nil {
		t.Fatal(err)
	}
	limit.Cur = min(size, limit.Max)
	pid := r.site(t, node).process.Cmd.Process.Pid
	if _, _, errno := syscall.RawSyscall6(syscall.SYS_PRLIMIT64, uintptr(pid), syscall.RLIMIT_FSIZE, uintptr(unsafe.Pointer(&limit)), 0, 0, 0); errno != 0 {
		t.Fatal(errno)
	}
}

func TestSlowRegionWithFailedDiskFailsOver(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Configure: fastFailback})
	awaitJoined(t, r, "us-east", "eu-west", "ap-south")
	nc, err := nats.Connect(r.site(t, "us-east").NATS)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	r.limitFileSize(t, "us-east", 0)
	if err := nc.Publish("orders.created", nil); err != nil {
		t.Fatal(err)
	}
	r.awaitFailoverReason(t, "has failed")
	r.limitFileSize(t, "us-east", 1<<62)
	r.AwaitFailover(t, time.Minute, "us-east", "us-east", "eu-west", "ap-south")
}

// us-east restarts on an outdated disk, and its logs wait for a region that it cannot reach. It answers eu-west all the
// time, so only the closed log can cause the failover.
func TestSlowRegionWhoseLogCannotOpenFailsOver(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Configure: func(c *configs.Config) {
		fastFailback(c)
		c.Failover.DownAfter = 10 * time.Second // longer than the restart
		c.Broker.OpenWait = time.Hour
	}})
	awaitJoined(t, r, "us-east", "eu-west", "ap-south")
	image := r.Image(t, "us-east")
	r.Kill(t, "us-east")
	r.Cut(t, "us-east", "ap-south", CutReset)
	r.RestoreImage(t, "us-east", image)
	r.Launch(t, "us-east")
	r.AwaitFailover(t, 90*time.Second, "us-east", "eu-west", "eu-west")
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		events, err := lab.Get(ctx, insecureClient, r.admin("eu-west")+"/api/v1/events")
		if err == nil && !strings.Contains(string(events), "@us-east has not opened") {
			err = fmt.Errorf("no event names the closed log: %s", events)
		}
		return err
	})
	r.Heal(t, "us-east", "ap-south")
	r.AwaitFailover(t, time.Minute, "us-east", "us-east", "eu-west", "ap-south")
}
