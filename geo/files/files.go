// Package files puts whole files in the place of others: who reads one sees the old text or the new one.
package files

import (
	"errors"
	"os"
	"path/filepath"
)

// Replace writes a file that its owner alone reads. It isn't flushed, and may be empty after a power cut: it is for
// what can be had again.
func Replace(path string, text []byte) error { return replace(path, text, false) }

// ReplaceSafely is Replace for what has to outlive a power cut, too.
func ReplaceSafely(path string, text []byte) error { return replace(path, text, true) }

func replace(path string, text []byte, safely bool) error {
	temporary := path + ".new"
	err := os.WriteFile(temporary, text, 0o600)
	if err == nil && safely {
		err = Sync(temporary)
	}
	if err == nil {
		err = os.Rename(temporary, path)
	}
	if err != nil {
		os.Remove(temporary)
		return err
	}
	if safely {
		return Sync(filepath.Dir(path))
	}
	return nil
}

// Sync waits until a file, or which names a folder has, is on the disk.
func Sync(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}
