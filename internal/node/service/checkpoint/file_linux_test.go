package checkpoint

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"geomq/internal/testkit/must"
)

// unprivileged calls f on a thread to which file permissions apply, also if the test runs as root.
func unprivileged(f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine
		if os.Geteuid() == 0 {
			_ = syscall.Setfsuid(65534) // reports no errors
		}
		result <- f()
	}()
	return <-result
}

func TestFsyncTreeNeedsAccessOnlyToTheNodesState(t *testing.T) {
	for name, want := range map[string]error{
		"lost+found": nil, ".snapshot": nil, "archive/of-root": nil,
		"jetstream": fs.ErrPermission, "jetstream/APP": fs.ErrPermission, "notes": fs.ErrPermission,
	} {
		dir := t.TempDir()
		closed := filepath.Join(dir, name)
		must.NoError(t, os.MkdirAll(closed, 0o755))
		for open := filepath.Dir(closed); len(open) >= len(filepath.Dir(dir)); open = filepath.Dir(open) {
			must.NoError(t, os.Chmod(open, 0o755))
		}
		must.NoError(t, os.Chmod(closed, 0))
		must.NoError(t, os.WriteFile(filepath.Join(dir, "swapfile"), nil, 0))
		if err := unprivileged(func() error { return FsyncTree(dir) }); !errors.Is(err, want) {
			t.Errorf("without access to %s: got %v, want %v", name, err, want)
		}
		must.NoError(t, os.Chmod(closed, 0o755))
	}
}
