package testkit

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// CopyLiveDir copies the directory of a running server, including modification times. nats-server deletes purged blocks
// and renames temporary files in the background, so a file that vanishes during the copy is skipped.
func CopyLiveDir(to, from string) error {
	source := os.DirFS(from)
	return fs.WalkDir(source, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil {
			err = copyEntry(filepath.Join(to, name), source, name, entry)
		}
		if errors.Is(err, fs.ErrNotExist) && name != "." {
			return nil
		}
		return err
	})
}

func copyEntry(to string, source fs.FS, name string, entry fs.DirEntry) error {
	if entry.IsDir() {
		return os.MkdirAll(to, 0o700)
	}
	data, err := fs.ReadFile(source, name)
	if err != nil {
		return err
	}
	info, err := entry.Info()
	if err != nil {
		return err
	}
	if err := os.WriteFile(to, data, info.Mode()); err != nil {
		return err
	}
	return os.Chtimes(to, info.ModTime(), info.ModTime())
}
