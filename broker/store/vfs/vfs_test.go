package vfs_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/internal/testkit/must"
)

func TestConformance(t *testing.T) {
	tests := map[string]func(*testing.T, vfs.FS){
		"bytes": testBytes, "names": testNames, "errors": testErrors, "closed file": testClosedFile, "helpers": testHelpers,
	}
	for name, test := range tests {
		t.Run("os/"+name, func(t *testing.T) { test(t, vfs.OS(t.TempDir())) })
		t.Run("fake/"+name, func(t *testing.T) { test(t, vfstest.New(1)) })
	}
}

func testBytes(t *testing.T, fsys vfs.FS) {
	f := must.Get(fsys.Create("f"))(t)
	defer f.Close()
	wantContent(t, fsys, "f", "")
	must.Get(f.WriteAt([]byte("abcd"), 2))(t)
	must.Get(f.WriteAt([]byte("X"), 3))(t)
	must.Get(f.WriteAt(nil, 100))(t)
	wantContent(t, fsys, "f", "\x00\x00aXcd")
	must.NoError(t, f.Truncate(3))
	must.NoError(t, f.Truncate(5))
	must.NoError(t, f.Sync())
	wantContent(t, fsys, "f", "\x00\x00a\x00\x00")

	for offset, want := range map[int64]int{2: 3, 5: 0, 9: 0} {
		if n, err := f.ReadAt(make([]byte, 4), offset); n != want || err != io.EOF {
			t.Errorf("ReadAt(%d) = %d, %v; want %d, EOF", offset, n, err, want)
		}
	}
	if _, err := f.ReadAt(make([]byte, 1), -1); err == nil {
		t.Error("read at a negative offset")
	}
	if free := must.Get(fsys.Free())(t); free <= 0 {
		t.Errorf("%d bytes are free", free)
	}
}

func testNames(t *testing.T, fsys vfs.FS) {
	must.NoError(t, fsys.Mkdir("d"))
	for _, name := range []string{"d/c", "d/a", "d/b"} {
		must.NoError(t, vfs.Replace(fsys, name, []byte(name)))
	}
	replaced := must.Get(fsys.Open("d/b"))(t)
	defer replaced.Close()
	must.NoError(t, fsys.Rename("d/a", "d/b"))
	must.NoError(t, fsys.Rename("d", "e"))
	must.NoError(t, fsys.SyncDir("."))
	wantNames(t, fsys, ".", "e")
	wantNames(t, fsys, "e", "b", "c")
	wantContent(t, fsys, "e/b", "d/a")

	old := make([]byte, 3)
	must.Get(replaced.ReadAt(old, 0))(t)
	if string(old) != "d/b" {
		t.Errorf("the replaced file has %q", old)
	}
}

func testErrors(t *testing.T, fsys vfs.FS) {
	must.NoError(t, fsys.Mkdir("d"))
	must.NoError(t, vfs.Replace(fsys, "d/f", nil))
	must.NoError(t, fsys.Mkdir("e"))
	for i, c := range []struct{ got, want error }{
		{errorOf(fsys.Create("d/f")), fs.ErrExist},
		{errorOf(fsys.Create("none/f")), fs.ErrNotExist},
		{errorOf(fsys.Create("d/f/g")), syscall.ENOTDIR},
		{errorOf(fsys.Open("none")), fs.ErrNotExist},
		{errorOf(fsys.Open("d")), syscall.EISDIR},
		{errorOf(fsys.List("none")), fs.ErrNotExist},
		{errorOf(fsys.List("d/f")), syscall.ENOTDIR},
		{fsys.Mkdir("d"), fs.ErrExist},
		{fsys.Mkdir("none/d"), fs.ErrNotExist},
		{fsys.Remove("none"), fs.ErrNotExist},
		{fsys.Remove("d"), syscall.ENOTEMPTY},
		{fsys.Rename("none", "f"), fs.ErrNotExist},
		{fsys.Rename("d", "e"), fs.ErrExist},
		{fsys.SyncDir("none"), fs.ErrNotExist},
	} {
		if !errors.Is(c.got, c.want) {
			t.Errorf("case %d: got %v, want %v", i, c.got, c.want)
		}
	}
}

func testClosedFile(t *testing.T, fsys vfs.FS) {
	f := must.Get(fsys.Create("f"))(t)
	must.NoError(t, f.Close())
	p := []byte{1}
	for i, err := range []error{errorOf(f.ReadAt(p, 0)), errorOf(f.WriteAt(p, 0)), errorOf(f.Size()), f.Truncate(0), f.Sync(), f.Close()} {
		if err == nil || err == io.EOF {
			t.Errorf("case %d: got %v", i, err)
		}
	}
}

func testHelpers(t *testing.T, fsys vfs.FS) {
	for _, dir := range []string{".", "d", "d", "d/e"} {
		must.NoError(t, vfs.EnsureDir(fsys, dir))
	}
	must.NoError(t, vfs.Replace(fsys, "d/e/f", []byte("old")))
	must.NoError(t, vfs.Replace(fsys, "d/e/f", []byte("new")))
	must.NoError(t, vfs.EnsureDir(fsys, "d/e"))
	wantContent(t, fsys, "d/e/f", "new")
	must.NoError(t, vfs.RemoveAll(fsys, "d"))
	must.NoError(t, vfs.RemoveAll(fsys, "d"))
	wantNames(t, fsys, ".")
}

func TestOnlyTheOwnerHasAccess(t *testing.T) {
	root := t.TempDir()
	must.NoError(t, vfs.OS(root).Mkdir("d"))
	must.NoError(t, vfs.Replace(vfs.OS(root), "f", nil))
	for name, want := range map[string]fs.FileMode{"d": 0o700, "f": 0o600} {
		if got := must.Get(os.Stat(filepath.Join(root, name)))(t).Mode().Perm(); got != want {
			t.Errorf("%s has mode %v, want %v", name, got, want)
		}
	}
}

// A pipe cannot be synced, so the errors show that the system calls are made.
func TestSyncsReachTheKernel(t *testing.T) {
	root := t.TempDir()
	must.NoError(t, syscall.Mkfifo(filepath.Join(root, "pipe"), 0o600))
	fsys := vfs.OS(root)
	pipe := must.Get(fsys.Open("pipe"))(t)
	defer pipe.Close()
	if pipe.Sync() == nil {
		t.Error("Sync succeeded")
	}
	if fsys.SyncDir("pipe") == nil {
		t.Error("SyncDir succeeded")
	}
}

func TestHelpersAreDurableAfterAnyFault(t *testing.T) {
	faults := []func(*vfstest.Disk, int){(*vfstest.Disk).CrashAfter, (*vfstest.Disk).FailSync, (*vfstest.Disk).FailClose}
	vfstest.RequireEverySync(t, "files.go", func(newDisk func(uint64) *vfstest.Disk) error {
		for seed := range uint64(600) {
			disk := newDisk(seed)
			arm := faults[seed%3]
			arm(disk, int(seed/3%20))
			_ = store(disk, "old") // the fault may hit it
			arm(disk, 0)
			disk.Kill()
			if err := store(disk, "new"); err != nil {
				return fmt.Errorf("seed %d: %w", seed, err)
			}
			disk.PowerCut()
			if data, err := vfs.ReadFile(disk, "d/f"); string(data) != "new" {
				return fmt.Errorf("seed %d: read %q, %v", seed, data, err)
			}
		}
		return nil
	})
}

func store(fsys vfs.FS, content string) error {
	if err := vfs.EnsureDir(fsys, "d"); err != nil {
		return err
	}
	return vfs.Replace(fsys, "d/f", []byte(content))
}

func TestReplaceIsAtomic(t *testing.T) {
	for seed := range uint64(300) {
		disk := vfstest.New(seed)
		must.NoError(t, store(disk, "old"))
		disk.CrashAfter(int(seed % 8))
		err := vfs.Replace(disk, "d/f", []byte("newer"))
		disk.PowerCut()
		got := string(must.Get(vfs.ReadFile(disk, "d/f"))(t))
		if got != "newer" && (err == nil || got != "old") {
			t.Fatalf("seed %d: read %q after %v", seed, got, err)
		}
	}
}

func TestReplaceOnAFullDiskLeavesNoFile(t *testing.T) {
	disk := vfstest.New(1)
	disk.SetCapacity(3)
	if err := vfs.Replace(disk, "f", []byte("four")); !vfs.IsFull(err) {
		t.Errorf("got %v", err)
	}
	wantNames(t, disk, ".")
}

func errorOf[T any](_ T, err error) error { return err }

func wantContent(t *testing.T, fsys vfs.FS, name, want string) {
	t.Helper()
	if got := must.Get(vfs.ReadFile(fsys, name))(t); string(got) != want {
		t.Errorf("%s has %q, want %q", name, got, want)
	}
}

func wantNames(t *testing.T, fsys vfs.FS, dir string, want ...string) {
	t.Helper()
	if got := must.Get(fsys.List(dir))(t); !slices.Equal(got, want) {
		t.Errorf("%s has %q, want %q", dir, got, want)
	}
}
