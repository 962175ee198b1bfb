package vfstest

import (
	"io"
	"io/fs"
	"syscall"
)

// file is an open file. The disk's lock guards it.
type file struct {
	disk    *Disk
	node    *inode
	name    string
	process int
	closed  bool
}

// check returns the error that prevents any operation.
func (f *file) check() error {
	switch {
	case f.closed, f.process != f.disk.process:
		return fs.ErrClosed
	case f.disk.crashed:
		return ErrCrashed
	}
	return nil
}

// mutate begins a mutating operation.
func (f *file) mutate() error {
	if err := f.check(); err != nil {
		return err
	}
	return f.disk.mutate()
}

func (f *file) ReadAt(p []byte, offset int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if err := f.check(); err != nil {
		return 0, pathError("read", f.name, err)
	}
	if offset < 0 {
		return 0, pathError("read", f.name, syscall.EINVAL)
	}
	if f.disk.failRead.expires() {
		return 0, pathError("read", f.name, syscall.EIO)
	}
	n := copy(p, f.node.cached[min(offset, f.node.size()):])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (f *file) WriteAt(p []byte, offset int64) (int, error) {
	d := f.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := f.check(); err != nil {
		return 0, pathError("write", f.name, err)
	}
	if offset < 0 {
		return 0, pathError("write", f.name, syscall.EINVAL)
	}
	err := d.mutate()
	if err == nil && d.failWrite.expires() {
		err = syscall.EIO
	}
	if err != nil && len(p) > 0 {
		p = p[:d.random.IntN(len(p))]
	}
	size := f.node.size()
	if room := max(size+d.free()-offset, 0); int64(len(p)) > room {
		p = p[:room]
		if err == nil {
			err = syscall.ENOSPC
		}
	}
	f.node.write(p, offset)
	d.used += f.node.size() - size
	return len(p), pathError("write", f.name, err)
}

func (f *file) Size() (int64, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if err := f.check(); err != nil {
		return 0, pathError("stat", f.name, err)
	}
	return f.node.size(), nil
}

func (f *file) Truncate(size int64) error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if err := f.mutate(); err != nil {
		return pathError("truncate", f.name, err)
	}
	growth := size - f.node.size()
	switch {
	case size < 0:
		return pathError("truncate", f.name, syscall.EINVAL)
	case growth > f.disk.free():
		return pathError("truncate", f.name, syscall.ENOSPC)
	}
	f.node.truncate(size)
	f.disk.used += growth
	return nil
}

func (f *file) Sync() error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if err := f.mutate(); err != nil {
		return pathError("sync", f.name, err)
	}
	if f.disk.ignored.isCalling() {
		return nil
	}
	if f.disk.failSync.expires() {
		f.node.dirty = nil
		return pathError("sync", f.name, syscall.EIO)
	}
	f.node.store(keepAll)
	return nil
}

func (f *file) Close() error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	if err := f.check(); err != nil {
		return pathError("close", f.name, err)
	}
	f.closed = true
	f.disk.release(f.node)
	if f.disk.failClose.expires() {
		f.node.dirty = nil
		return pathError("close", f.name, syscall.EIO)
	}
	return nil
}
