package testkit

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"geomq/internal/testkit/must"
)

// Like a file that is deleted during the copy, a dangling symbolic link is listed but cannot be opened.
func TestCopyLiveDirSkipsVanishedFiles(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	must.NoError(t, os.Symlink("nowhere", filepath.Join(from, "deleted")))
	must.NoError(t, os.WriteFile(filepath.Join(from, "kept"), []byte("data"), 0o600))

	must.NoError(t, CopyLiveDir(to, from))
	if data, err := os.ReadFile(filepath.Join(to, "kept")); string(data) != "data" {
		t.Errorf("the copy has %q, %v; want the file's data", data, err)
	}
	if err := CopyLiveDir(to, filepath.Join(from, "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("copying a missing directory returned %v", err)
	}
}
