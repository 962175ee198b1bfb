package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// UnopenableError reports a store file that this process cannot open, for example after a start as another user.
// JetStream silently skips a stream with such a file.
type UnopenableError struct {
	File string
	// Reason is a human-readable clause.
	Reason string
}

func (e *UnopenableError) Error() string {
	return fmt.Sprintf("%s cannot be opened: %s", e.File, e.Reason)
}

// Check verifies that this process can open every store file in a data directory. It returns an *UnopenableError for
// the first one that it cannot.
func Check(data string) error { return checkFiles(filepath.Join(data, "jetstream")) }

func checkFiles(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			err = openable(path)
		}
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return &UnopenableError{File: path, Reason: openFailure(path, err)}
	})
}

func openable(path string) error {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return file.Close()
}

// openFailure describes err without its path, and names the file's owner if that is the cause.
func openFailure(path string, err error) string {
	if at := new(fs.PathError); errors.As(err, &at) {
		err = at.Err
	}
	info, statErr := os.Stat(path)
	if !errors.Is(err, fs.ErrPermission) || statErr != nil {
		return err.Error()
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) != os.Geteuid() {
		return fmt.Sprintf("%v; it belongs to user %d, and this process runs as user %d", err, stat.Uid, os.Geteuid())
	}
	return err.Error()
}
