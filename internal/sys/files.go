package sys

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// ReplaceFile atomically writes a file with mode 0600. It does not fsync, so the file may be empty after a power failure.
// Use it for data that can be recreated.
func ReplaceFile(path string, text []byte) error { return replace(path, text, false, nil) }

// ReplaceFileDurably is like ReplaceFile, but fsyncs the file and its directory.
func ReplaceFileDurably(path string, text []byte) error { return replace(path, text, true, nil) }

// RewriteFile is like ReplaceFileDurably for an existing file, and preserves its owner and permissions.
func RewriteFile(path string, text []byte) error {
	old, err := os.Stat(path)
	if err != nil {
		return err
	}
	return replace(path, text, true, old)
}

func replace(path string, text []byte, durable bool, like fs.FileInfo) error {
	temporary := path + ".new"
	err := os.WriteFile(temporary, text, 0o600)
	if err == nil && like != nil {
		err = errors.Join(copyOwner(temporary, like), os.Chmod(temporary, like.Mode().Perm()))
	}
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
