package store

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestDirStore(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backups")
	testStore(t, path, 3<<20)
	if left, err := os.ReadDir(path); err != nil || len(left) > 0 {
		t.Errorf("%v is left in the directory, %v", left, err)
	}
}

func TestDirStoreIsPrivate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "backups")
	put(t, opened(t, path), "us-east/ORDERS/1", []byte("secret"))
	err := filepath.WalkDir(path, func(name string, entry fs.DirEntry, err error) error {
		if info, err := entry.Info(); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s is %v, %v", name, info.Mode(), err)
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

func TestSymlinkCannotEscapeDir(t *testing.T) {
	path, outside := t.TempDir(), t.TempDir()
	if err := os.Symlink(outside, filepath.Join(path, "us-east")); err != nil {
		t.Skip(err)
	}
	s := opened(t, path)
	if err := s.Put(t.Context(), "us-east/1", strings.NewReader("x"), 1); err == nil {
		t.Error("an object was written outside the directory")
	}
	if found, err := os.ReadDir(outside); err != nil || len(found) > 0 {
		t.Errorf("outside is %v, %v", found, err)
	}
}

func TestAbandonedTempFilesAreRemoved(t *testing.T) {
	path := t.TempDir()
	long := time.Now().Add(-24 * time.Hour)
	for _, name := range []string{".new-OLD", ".new-BUSY", "b.tar.1.new", "c.tar"} {
		if err := os.WriteFile(filepath.Join(path, name), []byte("half"), 0o600); err != nil {
			t.Fatal(err)
		}
		if name != ".new-BUSY" {
			os.Chtimes(filepath.Join(path, name), long, long)
		}
	}
	if found := list(t, opened(t, path), ".new"); len(found) > 0 {
		t.Errorf("%v is listed", found)
	}
	single := opened(t, filepath.Join(path, "b.tar"))
	if left, _ := filepath.Glob(filepath.Join(path, "*")); len(left) != 4 {
		t.Errorf("reading has left only %v", left)
	}
	put(t, single, "object", nil)
	Discard(single)
	dir := opened(t, path)
	put(t, dir, "object", nil)
	if err := dir.Delete(t.Context(), "object"); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(filepath.Join(path, "*")); len(left) != 2 || filepath.Base(left[0]) != ".new-BUSY" || filepath.Base(left[1]) != "c.tar" {
		t.Errorf("left are %v", left)
	}
}

// Deleting the last object of a directory removes it, possibly during a concurrent Put.
func TestRenameRetriesWhenParentIsRemoved(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	var over atomic.Bool
	var others sync.WaitGroup
	others.Go(func() {
		for !over.Load() {
			root.Remove("a/b")
		}
	})
	for range 300 {
		err := errors.Join(root.WriteFile("new", nil, 0o600), rename(root, "new", "a/b/1"), root.Remove("a/b/1"))
		if err != nil {
			t.Fatal(err)
		}
	}
	over.Store(true)
	others.Wait()
}

func TestPutFailsWithoutParentDir(t *testing.T) {
	for _, address := range []string{"unmounted/backups", "unmounted/backup.tar"} {
		address = filepath.Join(t.TempDir(), address)
		err := opened(t, address).Put(t.Context(), "x", strings.NewReader("x"), 1)
		if err == nil || !strings.Contains(err.Error(), "mount its disk, or create it") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

// On a full disk, a failed Put leaves nothing behind, and a smaller one still succeeds.
func TestFullDiskLeavesNoPartialObject(t *testing.T) {
	for _, address := range []string{"backups", "backup.tar"} {
		dir := t.TempDir()
		s := opened(t, filepath.Join(dir, address))
		put(t, s, "first", []byte("x"))
		limitFiles(t, 100_000, func() {
			if err := s.Put(t.Context(), "second", strings.NewReader(strings.Repeat("x", 200_000)), -1); err == nil {
				t.Error("Put succeeded beyond the file size limit")
			}
		})
		absent(t, s, "second")
		if size := sizeOf(t, dir); size > 10_000 {
			t.Errorf("%d bytes are still in use at %s", size, address)
		}
		if found := list(t, s, ""); len(found) != 1 {
			t.Errorf("%s has %v", address, found)
		}
		if err := s.Put(t.Context(), "second", io.LimitReader(strings.NewReader("fits"), 4), -1); err != nil {
			t.Error(err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

func sizeOf(t *testing.T, dir string) (all int64) {
	t.Helper()
	err := filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			info, err := entry.Info()
			all += info.Size()
			return err
		}
		return err
	})
	if err != nil {
		t.Error(err)
	}
	return all
}
