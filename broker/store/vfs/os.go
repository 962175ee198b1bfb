package vfs

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"geomq/internal/sys"
)

// OS returns the tree below dir, which must exist. Only the owner has access to what it creates.
func OS(dir string) FS { return osFS(dir) }

type osFS string

func (root osFS) path(name string) string { return filepath.Join(string(root), name) }

func (root osFS) Create(name string) (File, error) { return root.open(name, os.O_CREATE|os.O_EXCL) }

func (root osFS) Open(name string) (File, error) { return root.open(name, 0) }

func (root osFS) open(name string, flags int) (File, error) {
	f, err := os.OpenFile(root.path(name), os.O_RDWR|flags, 0o600)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func (root osFS) Remove(name string) error { return os.Remove(root.path(name)) }

func (root osFS) Rename(from, to string) error { return os.Rename(root.path(from), root.path(to)) }

func (root osFS) Mkdir(name string) error { return os.Mkdir(root.path(name), 0o700) }

func (root osFS) List(dir string) ([]string, error) {
	entries, err := os.ReadDir(root.path(dir))
	if err != nil {
		return nil, err
	}
	names := make([]string, len(entries))
	for i, entry := range entries {
		names[i] = entry.Name()
	}
	return names, nil
}

func (root osFS) SyncDir(dir string) error { return sys.Fsync(root.path(dir)) }

func (root osFS) Free() (int64, error) {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(string(root), &stat); err != nil {
		return 0, &fs.PathError{Op: "statfs", Path: string(root), Err: err}
	}
	return int64(stat.Bavail) * int64(sys.BlockSize(&stat)), nil
}

type osFile struct{ *os.File }

func (f osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
