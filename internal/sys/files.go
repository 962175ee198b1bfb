package sys

import (
	"errors"
	"os"
	"path/filepath"
)

// ReplaceFile atomically writes a file with mode 0600. It does not fsync, so the file may be empty after a power failure.
// Use it for data that can be recreated.
func ReplaceFile(path string, text []byte) error { return replace(path, text, false) }

// ReplaceFileDurably is like ReplaceFile, but fsyncs the file and its directory.
func ReplaceFileDurably(path string, text []byte) error { return replace(path, text, true) }

func replace(path string, text []byte, durable bool) error {
	temporary := path + ".new"
	err := os.WriteFile(temporary, text, 0o600)
	if err == nil && durable {
		err = Fsync(temporary)
	}
	if err == nil {
		err = os.Rename(temporary, path)
	}
	if err != nil {
		os.Remove(temporary)
		return err
	}
	if durable {
		return Fsync(filepath.Dir(path))
	}
	return nil
}

// Fsync fsyncs a file or directory.
func Fsync(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}
