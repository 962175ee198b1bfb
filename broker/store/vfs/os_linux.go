package vfs

import (
	"cmp"
	"io/fs"
	"syscall"
)

// Sync calls fdatasync, which does not write the inode if only its times have changed.
func (f osFile) Sync() error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var syncErr error
	err = conn.Control(func(fd uintptr) { syncErr = fdatasync(int(fd)) })
	if err := cmp.Or(err, syncErr); err != nil {
		return &fs.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
	}
	return nil
}

func fdatasync(fd int) error {
	for {
		if err := syscall.Fdatasync(fd); err != syscall.EINTR {
			return err
		}
	}
}
