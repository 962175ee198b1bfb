package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"
)

// A Store holds the objects of backups. Objects have slash-separated names and are written atomically.
type Store interface {
	// Put writes an object, which becomes visible only when complete. size is -1 if unknown.
	Put(ctx context.Context, name string, r io.Reader, size int64) error
	// Get opens an object. The error wraps fs.ErrNotExist if it does not exist.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List yields the objects with a prefix, sorted by name. The prefix need not end at a slash.
	List(ctx context.Context, prefix string) iter.Seq2[Object, error]
	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, name string) error
	// Close makes all objects durable. A tar file gets its final name only now.
	Close() error
}

// An Object is an item returned by List.
type Object struct {
	Name string
	Size int64
	// Archived is set if the object is in an archival storage class, where Get can fail with ErrArchived.
	Archived bool
}

// ErrArchived is returned by Get for an object in an archival storage class.
var ErrArchived = errors.New("the object is in an archival storage class such as GLACIER: restore it in the bucket first (aws s3api restore-object), or make a new backup")

// Open returns the store at an address: "/path/dir", "/path/file.tar" or "s3://bucket/prefix". Nothing is changed
// before the first Put. An existing file is opened read-only, whatever its extension.
func Open(ctx context.Context, address string) (Store, error) {
	s, err := open(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", address, err)
	}
	return checked{s, address}, nil
}

func open(ctx context.Context, address string) (Store, error) {
	if address == "" {
		return nil, errors.New("no address: specify a directory, a file that ends in .tar, or s3://bucket/prefix")
	}
	if scheme, rest, is := strings.Cut(address, "://"); is && scheme == "s3" {
		return openBucket(ctx, rest, defaultTimeouts)
	} else if is {
		return nil, fmt.Errorf("unknown scheme %s://: specify a directory, a file that ends in .tar, or s3://bucket/prefix", scheme)
	}
	path, err := filepath.Abs(address)
	if err != nil {
		return nil, err
	}
	switch info, err := os.Stat(path); {
	case err == nil && info.Mode().IsRegular():
		return readFile(path)
	case err == nil && !info.IsDir():
		return nil, errors.New("neither a directory nor a regular file")
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, err
	case err != nil && strings.HasSuffix(path, ".tar"):
		return newFile(path), nil
	case err != nil && hasCompressedExt(path):
		return nil, errors.New("backups are already compressed: use a name that ends in .tar")
	}
	return dirStore(path), nil
}

// hasCompressedExt reports whether path names a compressed archive, which would otherwise become a directory.
func hasCompressedExt(path string) bool {
	for _, end := range []string{".tar.gz", ".tgz", ".tar.zst", ".tar.bz2", ".tar.xz", ".zip"} {
		if strings.HasSuffix(path, end) {
			return true
		}
	}
	return false
}

// Discard closes a store after a failed backup. It removes an unfinished tar file, but leaves the objects in a
// directory or bucket. After Close it does nothing.
func Discard(s Store) error {
	if f, ok := unwrapped(s).(*file); ok {
		return f.discard()
	}
	return s.Close()
}

func unwrapped(s Store) Store {
	if c, ok := s.(checked); ok {
		return c.Store
	}
	return s
}
