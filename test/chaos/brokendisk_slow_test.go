//go:build slow && linux

package chaos

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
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

// volume is a small file system mounted on a directory.
type volume struct{ image, dir string }

func newVolume(t *testing.T, dir string) *volume {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("only root may mount a file system")
	}
	v := &volume{image: filepath.Join(t.TempDir(), "disk"), dir: dir}
	if err := errors.Join(os.WriteFile(v.image, nil, 0o600), os.Truncate(v.image, 512<<20), os.MkdirAll(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	runTool(t, "mkfs.ext4", "-q", "-m", "0", "-E", "root_owner=0:0", v.image)
	v.mount(t)
	t.Cleanup(func() { _ = exec.Command("umount", "-l", dir).Run() }) // a process may still hold it
	return v
}

func (v *volume) mount(t *testing.T) {
	t.Helper()
	runTool(t, "mount", "-o", "loop,errors=remount-ro", v.image, v.dir)
}

func (v *volume) remount(t *testing.T) {
	t.Helper()
	runTool(t, "umount", v.dir)
	runTool(t, "fsck.ext4", "-y", v.image)
	v.mount(t)
}

// abort simulates the kernel's reaction to a device error.
func (v *volume) abort(t *testing.T) {
	t.Helper()
	_ = exec.Command("mount", "-o", "remount,abort", v.dir).Run() // mount reports failure even on success
	if err := os.WriteFile(filepath.Join(v.dir, "probe"), nil, 0o600); !errors.Is(err, syscall.EROFS) {
		t.Fatalf("the disk is not read-only: %v", err)
	}
}

// fill uses up all free space.
func (v *volume) fill(t *testing.T, ballast string) {
	t.Helper()
	file, err := os.Create(ballast)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for chunk := make([]byte, 1<<20); len(chunk) > 0; {
		if _, err := file.Write(chunk); errors.Is(err, syscall.ENOSPC) {
			chunk = chunk[:len(chunk)/2]
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

func runTool(t *testing.T, name string, args ...string) {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	var exit *exec.ExitError
	if name == "fsck.ext4" && errors.As(err, &exit) && exit.ExitCode() == 1 { // errors were corrected
		return
	}
	if err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
}
