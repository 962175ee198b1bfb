package datafolder

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

const (
	// LockFile is what a process has locked that uses the data folder.
	LockFile = "LOCK"
	// lockPatience is for how long Lock waits for a process that ends, or that only looks (Hold).
	lockPatience = 3 * time.Second
)

// ErrDataInUse goes to whoever takes a data folder: a live process holds the data
// folder named in the *DataInUseError. Stop it, or choose another folder.
var ErrDataInUse = errors.New("data folder is in use")

// DataInUseError is ErrDataInUse with the folder.
type DataInUseError struct{ Folder string }

func (e *DataInUseError) Error() string {
	return fmt.Sprintf("data folder is in use: a live process holds %s; stop it or choose another folder", e.Folder)
}

// Is matches ErrDataInUse.
func (e *DataInUseError) Is(target error) bool { return target == ErrDataInUse }

// Lock takes a data folder, which is created if missing, for this process
// until the result is closed. The kernel gives it back when the process dies,
// however it dies; that takes it a moment, so a folder in use is waited for, 3 s at
// most. The error is a *DataInUseError where another process keeps it.
func Lock(folder string) (io.Closer, error) {
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return nil, fmt.Errorf("create the data folder: %w", err)
	}
	file, err := os.OpenFile(filepath.Join(folder, LockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the data folder: %w", err)
	}
	return take(file, folder, lockPatience)
}

// Hold takes a data folder as Lock does, for a moment and without writing: a process that starts
// meanwhile waits. The error is a *DataInUseError where a process has it, and wraps
// fs.ErrNotExist where none ever had.
func Hold(folder string) (io.Closer, error) {
	file, err := os.Open(filepath.Join(folder, LockFile))
	if err != nil {
		return nil, err
	}
	return take(file, folder, 0)
}

// take locks an open file, or closes it.
func take(file *os.File, folder string, patience time.Duration) (io.Closer, error) {
	const pause = 50 * time.Millisecond
	var err error
	for began := time.Now(); ; time.Sleep(pause) {
		err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EWOULDBLOCK) || time.Since(began) >= patience {
			break
		}
	}
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = &DataInUseError{Folder: folder}
	}
	if err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}
