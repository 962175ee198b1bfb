package chaos

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Image is a point-in-time copy of a region's data directory, like a disk snapshot.
type Image struct {
	// Taken is the time of the copy.
	Taken time.Time
	dir   string
}

// Image copies a region's data directory. A running region is paused (SIGSTOP) to make the copy consistent.
func (r *Regions) Image(t testing.TB, region string) *Image {
	t.Helper()
	s := r.site(t, region)
	if s.up && !s.process.Ended() {
		s.process.Pause()
		defer s.process.Resume()
		awaitHalt(t, s.process.Cmd.Process.Pid)
	}
	i := &Image{Taken: time.Now(), dir: filepath.Join(t.TempDir(), "image")}
	if err := os.CopyFS(i.dir, os.DirFS(s.data)); err != nil {
		t.Fatal(err)
	}
	return i
}

// RestoreImage replaces the data directory of a killed region with a copy of the image. The files get new inodes, as after a
// real restore.
func (r *Regions) RestoreImage(t testing.TB, region string, i *Image) {
	t.Helper()
	r.Wipe(t, region)
	if err := os.CopyFS(r.site(t, region).data, os.DirFS(i.dir)); err != nil {
		t.Fatal(err)
	}
}

// Wipe removes the data directory of a killed region.
func (r *Regions) Wipe(t testing.TB, region string) {
	t.Helper()
	s := r.site(t, region)
	if !s.process.Ended() {
		t.Fatalf("%s is still running: kill it before removing its data", region)
	}
	s.endRecorder(t)
	if err := os.RemoveAll(s.data); err != nil {
		t.Fatal(err)
	}
}

// awaitHalt waits until a process has stopped after SIGSTOP. Without /proc it returns immediately.
func awaitHalt(t testing.TB, process int) {
	t.Helper()
	path := fmt.Sprintf("/proc/%d/stat", process)
	for deadline := time.Now().Add(10 * time.Second); time.Now().Before(deadline); {
		text, err := os.ReadFile(path)
		if err != nil {
			return
		}
		// The state follows the parenthesized name.
		if _, rest, ok := strings.Cut(string(text), ") "); !ok || rest[0] == 'T' {
			return
		}
		_ = syscall.Kill(process, 0) // yields to the scheduler
	}
	t.Fatalf("process %d is still running 10s after SIGSTOP", process)
}
