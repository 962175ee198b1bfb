package store

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
)

func TestTarStore(t *testing.T) {
	testStore(t, filepath.Join(t.TempDir(), "backup.tar"), 3<<20)
}

// A backup can be unpacked with tar, and is still valid after tar has packed it again.
func TestTarStoreIsCompatibleWithTar(t *testing.T) {
	if _, err := exec.LookPath("tar"); err != nil {
		t.Skip("there is no tar here")
	}
	path, unpacked := filepath.Join(t.TempDir(), "backup.tar"), t.TempDir()
	s := opened(t, path)
	name := "us-east/订单/" + long
	put(t, s, name, noise(1000))
	put(t, s, "empty", nil)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	run(t, "tar", "-xf", path, "-C", unpacked)
	if got, err := os.ReadFile(filepath.Join(unpacked, name)); err != nil || string(got) != string(noise(1000)) {
		t.Errorf("tar unpacked %d bytes, %v", len(got), err)
	}
	again := filepath.Join(t.TempDir(), "again")
	run(t, "tar", "-cf", again, "-C", unpacked, ".")
	if got := get(t, opened(t, again), name); string(got) != string(noise(1000)) {
		t.Errorf("tar packed %d bytes", len(got))
	}
}

func run(t *testing.T, command string, args ...string) {
	t.Helper()
	if out, err := exec.Command(command, args...).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%s %v: %v %s", command, args, err, out)
	}
}

func TestTarFileAppearsOnlyWhenComplete(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backup.tar")
	s := opened(t, path)
	put(t, s, "1", []byte("x"))
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file exists before Close: %v", err)
	}
	lost := errors.New("the log was lost")
	if err := s.Put(t.Context(), "2", iotest.ErrReader(lost), -1); !errors.Is(err, lost) {
		t.Error(err)
	}
	if err := s.Close(); !errors.Is(err, lost) {
		t.Errorf("a backup without one of its objects was finished: %v", err)
	}
	expectEmpty(t, filepath.Dir(path))

	s = opened(t, path)
	put(t, s, "1", []byte("x"))
	if err := errors.Join(Discard(s), s.Close()); err != nil {
		t.Error(err)
	}
	expectEmpty(t, filepath.Dir(path))
	if err := opened(t, path).Close(); err != nil {
		t.Error(err)
	}
	expectEmpty(t, filepath.Dir(path))
}

func expectEmpty(t *testing.T, dir string) {
	t.Helper()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v is left, %v", left, err)
	}
}

// If two backups are written to one name, concurrently or in sequence, the first is kept.
func TestFinishedTarFileIsReadOnly(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backup.tar")
	first, second := opened(t, path), opened(t, path)
	put(t, first, "1", []byte("first"))
	put(t, second, "1", []byte("second"))
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	if err := second.Close(); !errors.Is(err, ErrFinished) {
		t.Errorf("a backup replaced another: %v", err)
	}
	third := opened(t, path)
	defer third.Close()
	if err := third.Put(t.Context(), "2", strings.NewReader("x"), 1); !errors.Is(err, ErrFinished) {
		t.Errorf("put into a finished file: %v", err)
	}
	if got := get(t, third, "1"); string(got) != "first" {
		t.Errorf("the file holds %q", got)
	}
	if left, _ := os.ReadDir(filepath.Dir(path)); len(left) != 1 {
		t.Errorf("%v is left", left)
	}
}

func TestOpenRejectsInvalidFiles(t *testing.T) {
	dir := t.TempDir()
	s := opened(t, filepath.Join(dir, "whole.tar"))
	put(t, s, "1", noise(10_000))
	put(t, s, "2", noise(10_000))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(filepath.Join(dir, "whole.tar"))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ body, want string }{
		"empty":   {"", "not a backup"},
		"text":    {strings.Repeat("text ", 1000), "not a backup"},
		"gzip":    {"\x1f\x8b" + strings.Repeat("x", 1000), "not a backup"},
		"cut":     {string(whole[:15_000]), "truncated"},
		"damaged": {string(whole[:10_752]) + strings.Repeat("x", 10_000), "corrupt or truncated"},
	} {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(c.body), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(t.Context(), path); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOpenRejectsInvalidAddresses(t *testing.T) {
	for address, want := range map[string]string{
		"":                   "specify a directory",
		"gs://bucket":        "unknown scheme gs://",
		"/nowhere/b.tar.gz":  "ends in .tar",
		"/dev/null":          "neither a directory nor a regular file",
		"/dev/null/b.tar":    "not a directory",
		"https://host/b.tar": "unknown scheme https://",
	} {
		if _, err := Open(t.Context(), address); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", address, err)
		}
	}
}
