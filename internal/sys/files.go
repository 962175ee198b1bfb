package sys

import (
	"errors"
	"fmt"
	"io"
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

// RewriteFile is like ReplaceFileDurably for an existing file, and preserves its owner and permissions. Root may use it
// in another user's directory, because the temporary file is created exclusively and not opened again.
func RewriteFile(path string, text []byte) error {
	old, err := os.Stat(path)
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".rewrite-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(text)
	if err := errors.Join(err, copyOwner(f, old), f.Chmod(old.Mode().Perm()), f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return Fsync(filepath.Dir(path))
}

// MkdirDurably creates a directory with mode 0700 unless it exists, and fsyncs its parent. Without that, a power failure can
// lose the directory with all the files that were synced in it.
func MkdirDurably(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return Fsync(filepath.Dir(dir))
}

// Fsync fsyncs a file or directory.
func Fsync(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}

// maxSmallFile is many times the size of a bundle of all public CAs.
const maxSmallFile = 4 << 20

// ReadSmallFile is like os.ReadFile for a certificate, a key or settings. It refuses a file of more than 4 MiB without
// reading all of it, because a user may name any file or device by mistake.
func ReadSmallFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxSmallFile+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxSmallFile {
		return nil, fmt.Errorf("%s is larger than %dMiB, so it is probably the wrong file", path, maxSmallFile>>20)
	}
	return data, nil
}
