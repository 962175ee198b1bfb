// Package files replaces files atomically: a reader sees either the old or the new contents.
package files

import (
	"errors"
	"os"
	"path/filepath"
)

// Replace atomically writes a file with mode 0600. It does not fsync, so the file may be empty after a power failure.
// Use it for data that can be recreated.
func Replace(path string, text []byte) error { return replace(path, text, false) }

// ReplaceSafely is like Replace, but fsyncs the file and its directory.
func ReplaceSafely(path string, text []byte) error { return replace(path, text, true) }

func replace(path string, text []byte, durable bool) error {
	temporary := path + ".new"
	err := os.WriteFile(temporary, text, 0o600)
	if err == nil && durable {
		err = Sync(temporary)
	}
	if err == nil {
		err = os.Rename(temporary, path)
	}
	if err != nil {
		os.Remove(temporary)
		return err
	}
	if durable {
		return Sync(filepath.Dir(path))
	}
	return nil
}

// Sync fsyncs a file or directory.
func Sync(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}
