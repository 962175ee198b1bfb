//go:build slow

package chaos

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// fileSystems are the kinds of volumes.
var fileSystems = []string{"ext4", "xfs"}

// newThinVolume mounts a volume whose free blocks have no space in its pool, a tmpfs, until they are written.
func newThinVolume(t testing.TB, kind, dir string) *volume {
	t.Helper()
	needLoopDevices(t)
	pool := t.TempDir()
	runTool(t, "mount", "-t", "tmpfs", "-o", "size=330M", "pool", pool)
	t.Cleanup(func() { _ = exec.Command("umount", "-l", pool).Run() }) // the loop device may still hold it
	v := &volume{kind: kind, image: filepath.Join(pool, "disk"), dir: dir}
	v.create(t, 320<<20)
	// A failed write to the journal would shut the file system down, so all metadata gets its space now.
	runTool(t, "fallocate", "--length", "320M", v.image)
	runTool(t, "fstrim", v.dir)
	return v
}

// exhaustPool makes a thin volume fail to write back new data until extend is called. Writes to the page cache still succeed.
func (v *volume) exhaustPool(t testing.TB) (extend func()) {
	t.Helper()
	// If the node creates a directory whose block cannot be written, ext4 shuts down. The blocks of these directories
	// keep their space in the pool, and new directories reuse them.
	runTool(t, "mkdir", "-p", v.dir+strings.Repeat("/reserve", 16))
	runTool(t, "sync", "--file-system", v.dir)
	runTool(t, "rm", "-r", filepath.Join(v.dir, "reserve"))
	runTool(t, "sync", "--file-system", v.dir)
	ballast := filepath.Join(filepath.Dir(v.image), "ballast")
	v.fill(t, ballast)
	return func() {
		if err := os.Remove(ballast); err != nil {
			t.Fatal(err)
		}
	}
}

// fail shuts the file system down without writing anything, as the kernel does when a device disappears.
func (v *volume) fail(t testing.TB) {
	t.Helper()
	const (
		shutdown   = 0x8004587d // FS_IOC_SHUTDOWN
		noLogFlush = 2
	)
	// If the volume were not mounted, this would shut down the file system that contains the directory.
	runTool(t, "mountpoint", "-q", v.dir)
	root, err := os.Open(v.dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	if err := unix.IoctlSetPointerInt(int(root.Fd()), shutdown, noLogFlush); err != nil {
		t.Fatal(err)
	}
}

// reattach mounts the volume from a device with another number.
func (v *volume) reattach(t testing.TB) {
	t.Helper()
	out, err := exec.Command("losetup", "--find", "--show", v.image).Output() // while the old device is in use
	if err != nil {
		t.Fatal(err)
	}
	device := strings.TrimSpace(string(out))
	defer runTool(t, "losetup", "--detach", device) // takes effect at the next unmount
	runTool(t, "umount", v.dir)
	runTool(t, "mount", device, v.dir)
}
