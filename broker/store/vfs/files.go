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
	if err := writeFile(fsys, temporary, data); err != nil {
		_ = fsys.Remove(temporary) // only to free its space, since the next call removes it too
		return err
	}
	if err := fsys.Rename(temporary, name); err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(name))
}

// writeFile creates a file, and makes its content durable.
func writeFile(fsys FS, name string, data []byte) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// EnsureDir creates a directory unless it exists, and makes its name durable. Its parent must exist.
//
// An empty directory may be left from a call whose sync failed, and another sync would not store its name. So EnsureDir removes
// it and creates it again. A crash in between loses the empty directory, and nothing else may use it during the call.
func EnsureDir(fsys FS, dir string) error {
	children, err := fsys.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(children) == 0 && dir != "." {
		if err := RemoveAll(fsys, dir); err != nil {
			return err
		}
		if err := fsys.Mkdir(dir); err != nil {
			return err
		}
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
