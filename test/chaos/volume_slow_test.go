//go:build slow

package chaos

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// volume is a file system on a loop device, mounted on a directory. It is unmounted when the test ends.
type volume struct {
	kind  string // ext4 or xfs
	image string
	dir   string
	thaw  func() error // set while the volume is frozen
}

// newVolume mounts an empty volume of 512 MiB on dir. It skips the test unless it runs as root on Linux.
func newVolume(t testing.TB, dir string) *volume {
	t.Helper()
	return newVolumeOfSize(t, dir, 512<<20)
}

// newVolumeOfSize is newVolume with a size in bytes. The image is sparse, so unused space costs nothing.
func newVolumeOfSize(t testing.TB, dir string, size int64) *volume {
	t.Helper()
	v := &volume{kind: "ext4", image: filepath.Join(t.TempDir(), "disk"), dir: dir}
	v.create(t, size)
	return v
}

func needLoopDevices(t testing.TB) {
	t.Helper()
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		t.Skip("only root on Linux may mount a loop device")
	}
}

// create makes the file system, and mounts it until the test ends.
func (v *volume) create(t testing.TB, size int64) {
	t.Helper()
	needLoopDevices(t)
	if err := errors.Join(os.WriteFile(v.image, nil, 0o600), os.Truncate(v.image, size), os.MkdirAll(v.dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	if v.kind == "xfs" {
		runTool(t, "mkfs.xfs", "-q", v.image)
	} else {
		runTool(t, "mkfs.ext4", "-q", "-b", "4096", "-e", "remount-ro", "-m", "0", "-E", "root_owner=0:0", v.image)
	}
	v.mount(t)
	t.Cleanup(func() { _ = exec.Command("umount", "-l", v.dir).Run() }) // a process may still hold it
	if err := os.RemoveAll(filepath.Join(v.dir, "lost+found")); err != nil {
		t.Fatal(err)
	}
}

func (v *volume) mount(t testing.TB) {
	t.Helper()
	runTool(t, "mount", "-o", "loop", v.image, v.dir)
}

// Freeze makes every write to the volume block without an error until Thaw. Reads continue. A process that is blocked
// in a write cannot be killed, so call Thaw before Kill. The volume is thawed at the latest when the test ends, before
// the cleanups that were registered earlier.
func (v *volume) Freeze(t testing.TB) {
	t.Helper()
	if v.thaw != nil {
		t.Fatalf("%s is already frozen", v.dir)
	}
	// If the volume were not mounted, fsfreeze would freeze the file system that contains the directory.
	runTool(t, "mountpoint", "-q", v.dir)

	// A test that times out or is killed runs no cleanups. A child process therefore thaws the volume when its standard
	// input closes, which also happens when the test process dies. It ignores the signals that end a process group.
	guard := exec.Command("sh", "-c", `trap '' INT TERM HUP QUIT; read -r _; exec fsfreeze --unfreeze "$0"`, v.dir)
	input, err := guard.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := guard.Start(); err != nil {
		t.Fatal(err)
	}
	v.thaw = func() error { return errors.Join(input.Close(), guard.Wait()) }
	t.Cleanup(func() { v.Thaw(t) })
	runTool(t, "fsfreeze", "--freeze", v.dir)
}

// Thaw lets the blocked writes complete. It does nothing unless the volume is frozen.
func (v *volume) Thaw(t testing.TB) {
	t.Helper()
	if v.thaw == nil {
		return
	}
	err := v.thaw()
	v.thaw = nil
	if err != nil {
		t.Errorf("thawing %s: %v", v.dir, err)
	}
}

func (v *volume) remount(t testing.TB) {
	t.Helper()
	runTool(t, "umount", v.dir)
	if v.kind == "ext4" {
		runTool(t, "fsck.ext4", "-y", v.image)
	}
	v.mount(t)
}

// abort simulates the kernel's reaction to a device error.
func (v *volume) abort(t testing.TB) {
	t.Helper()
	_ = exec.Command("mount", "-o", "remount,abort", v.dir).Run() // mount reports failure even on success
	if err := os.WriteFile(filepath.Join(v.dir, "probe"), nil, 0o600); !errors.Is(err, syscall.EROFS) {
		t.Fatalf("the disk is not read-only: %v", err)
	}
}

// fill uses up all free space.
func (v *volume) fill(t testing.TB, ballast string) {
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

func runTool(t testing.TB, name string, args ...string) {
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

func TestSlowFrozenVolumeBlocksWritesUntilThawed(t *testing.T) {
	v := newVolume(t, filepath.Join(t.TempDir(), "data"))
	v.Freeze(t)
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(filepath.Join(v.dir, "file"), []byte("x"), 0o600) }()
	select {
	case err := <-written:
		t.Fatalf("a write to a frozen volume returned: %v", err)
	case <-time.After(200 * time.Millisecond):
	}
	v.Thaw(t)
	if err := <-written; err != nil {
		t.Fatal(err)
	}
}
