package vfs

import (
	"errors"
	"io/fs"
	"path"
	"syscall"
)

// ReadFile returns the content of a file.
func ReadFile(fsys FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size == 0 {
		return nil, err
	}
	data := make([]byte, size)
	_, err = f.ReadAt(data, 0)
	return data, err
}

// Replace durably and atomically gives a file new content. After an error, the file has either content.
func Replace(fsys FS, name string, data []byte) error {
	temporary := name + ".tmp"
	if err := RemoveAll(fsys, temporary); err != nil {
		return err
	}
	f, err := fsys.Create(temporary)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := fsys.Rename(temporary, name); err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(name))
}

// EnsureDir creates a directory unless it exists, and makes its name durable. Its parent must exist.
func EnsureDir(fsys FS, dir string) error {
	if err := fsys.Mkdir(dir); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return fsys.SyncDir(path.Dir(dir))
}

// RemoveAll removes a file, or a directory with its content, if it exists. The removal is not durable.
func RemoveAll(fsys FS, name string) error {
	err := fsys.Remove(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if !errors.Is(err, syscall.ENOTEMPTY) {
		return err
	}
	children, err := fsys.List(name)
	if err != nil {
		return err
	}
	for _, child := range children {
		if err := RemoveAll(fsys, path.Join(name, child)); err != nil {
			return err
		}
	}
	return fsys.Remove(name)
}
