package datadir

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"geomq/internal/sys"
)

const (
	// LockFile is locked by the process that uses the data directory.
	LockFile = "LOCK"
	// lockTimeout is how long Lock waits for a process that is exiting or has called Hold.
	lockTimeout = 3 * time.Second
)

// ErrDataInUse is returned, as a *DataInUseError, if a running process has locked the data directory.
var ErrDataInUse = errors.New("data directory is in use")

// DataInUseError is ErrDataInUse with the directory.
type DataInUseError struct{ Folder string }

func (e *DataInUseError) Error() string {
	return fmt.Sprintf("data directory is in use: a running process has locked %s; stop it or choose another directory", e.Folder)
}

// Is matches ErrDataInUse.
func (e *DataInUseError) Is(target error) bool { return target == ErrDataInUse }

// Lock creates a data directory if necessary and locks it until the result is closed. The kernel releases the lock
// shortly after the process dies, so Lock waits up to 3 s before it returns a *DataInUseError.
func Lock(dir string) (io.Closer, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the data directory: %w", err)
	}
	file, err := os.OpenFile(filepath.Join(dir, LockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the data directory: %w", err)
	}
	return lockOrClose(file, dir, syscall.LOCK_EX, lockTimeout)
}

// Hold locks a data directory briefly, without writing or waiting. A process that starts meanwhile waits for it. The
// error is a *DataInUseError if the directory is locked, and wraps fs.ErrNotExist if it has never been used.
func Hold(dir string) (io.Closer, error) {
	file, err := os.Open(filepath.Join(dir, LockFile))
	if err != nil {
		return nil, err
	}
	return lockOrClose(file, dir, syscall.LOCK_EX, 0)
}

// Share keeps brokers out of a data directory until the result is closed. It writes nothing, and admits other callers of Share.
// It waits like Lock, and its errors are those of Hold.
func Share(dir string) (io.Closer, error) {
	file, err := os.Open(filepath.Join(dir, LockFile))
	if err != nil {
		return nil, err
	}
	return lockOrClose(file, dir, syscall.LOCK_SH, lockTimeout)
}

// lockOrClose locks an open file, and closes it on failure.
func lockOrClose(file *os.File, dir string, mode int, timeout time.Duration) (io.Closer, error) {
	began := time.Now()
	retryable := func(err error) bool { return errors.Is(err, syscall.EWOULDBLOCK) && time.Since(began) < timeout }
	err := sys.Retry(context.Background(), sys.Backoff{Min: 50 * time.Millisecond}, retryable, func() error {
		return syscall.Flock(int(file.Fd()), mode|syscall.LOCK_NB)
	})
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = &DataInUseError{Folder: dir}
	}
	if err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}
