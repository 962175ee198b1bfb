package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"sync"
)

// Overlay returns the tree below dir for a reader that must not change it. It opens files read-only, and keeps a file in memory from
// its first write on. That is enough to replay a WAL, whose repairs rewrite segments. Directories do not change: List shows only the
// files on the disk, Remove forgets only a file in memory, and Rename fails.
func Overlay(dir string) FS { return &overlay{disk: osFS(dir), written: map[string][]byte{}} }

type overlay struct {
	disk osFS

	mu      sync.Mutex
	written map[string][]byte
}

func (o *overlay) Create(name string) (File, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, exists := o.written[name]; exists {
		return nil, &fs.PathError{Op: "create", Path: name, Err: fs.ErrExist}
	}
	o.written[name] = nil
	return &overlayFile{overlay: o, name: name}, nil
}

func (o *overlay) Open(name string) (File, error) {
	f := &overlayFile{overlay: o, name: name}
	if _, isWritten := f.content(); isWritten {
		return f, nil
	}
	original, err := os.Open(o.disk.path(name))
	if err != nil {
		return nil, err
	}
	f.original = original
	return f, nil
}

func (o *overlay) Remove(name string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.written, name)
	return nil
}

func (o *overlay) Rename(from, _ string) error {
	return &fs.PathError{Op: "rename", Path: from, Err: errors.ErrUnsupported}
}

func (o *overlay) Mkdir(string) error                { return nil }
func (o *overlay) List(dir string) ([]string, error) { return o.disk.List(dir) }
func (o *overlay) SyncDir(string) error              { return nil }
func (o *overlay) Free() (int64, error)              { return o.disk.Free() }

type overlayFile struct {
	overlay *overlay
	name    string
	// original is nil if the file was in memory when it was opened. Its methods then fail.
	original *os.File
}

func (f *overlayFile) content() (data []byte, isWritten bool) {
	f.overlay.mu.Lock()
	defer f.overlay.mu.Unlock()
	data, isWritten = f.overlay.written[f.name]
	return data, isWritten
}

func (f *overlayFile) ReadAt(p []byte, position int64) (int, error) {
	data, isWritten := f.content()
	if !isWritten {
		return f.original.ReadAt(p, position)
	}
	f.overlay.mu.Lock()
	defer f.overlay.mu.Unlock()
	n := copy(p, data[min(position, int64(len(data))):])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (f *overlayFile) Size() (int64, error) {
	if data, isWritten := f.content(); isWritten {
		return int64(len(data)), nil
	}
	return osFile{f.original}.Size()
}

func (f *overlayFile) WriteAt(p []byte, position int64) (int, error) {
	err := f.change(func(data []byte) []byte {
		data = extended(data, position+int64(len(p)))
		copy(data[position:], p)
		return data
	})
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

func (f *overlayFile) Truncate(size int64) error {
	return f.change(func(data []byte) []byte { return extended(data, size)[:size] })
}

// change replaces the file's content with the result of edit.
func (f *overlayFile) change(edit func([]byte) []byte) (err error) {
	f.overlay.mu.Lock()
	defer f.overlay.mu.Unlock()
	data, isWritten := f.overlay.written[f.name]
	if !isWritten {
		if data, err = os.ReadFile(f.overlay.disk.path(f.name)); err != nil {
			return err
		}
	}
	f.overlay.written[f.name] = edit(data)
	return nil
}

// extended returns data, followed by zeros up to size.
func extended(data []byte, size int64) []byte {
	missing := int(size) - len(data)
	if missing <= 0 {
		return data
	}
	data = slices.Grow(data, missing)[:size]
	clear(data[int(size)-missing:])
	return data
}

func (f *overlayFile) Sync() error { return nil }

func (f *overlayFile) Close() error {
	if f.original == nil {
		return nil
	}
	return f.original.Close()
}
