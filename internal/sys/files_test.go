package sys

import (
	"os"
	"path/filepath"
	"testing"
)

// TestReplace checks that a file has either the new or the old contents, and that no temporary file remains.
func TestReplace(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "notes")
	for _, write := range []func(string, []byte) error{ReplaceFile, ReplaceFileDurably} {
		for _, want := range []string{"a long text", "short"} {
			if err := write(path, []byte(want)); err != nil {
				t.Fatal(err)
			}
			if text, err := os.ReadFile(path); err != nil || string(text) != want {
				t.Errorf("%q, %v instead of %q", text, err, want)
			}
		}
		taken := filepath.Join(dir, "taken", "by")
		if err := os.MkdirAll(taken, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := write(filepath.Dir(taken), nil); err == nil {
			t.Error("a directory was replaced")
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) != 2 {
			t.Errorf("got %v, %v", files, err)
		}
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file is readable by other users: %v, %v", info.Mode(), err)
	}
}
