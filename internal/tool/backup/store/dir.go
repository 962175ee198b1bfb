package store

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"geomq/internal/sys"
)

// dirStore stores each object as a file. It uses os.Root, so symbolic links cannot escape the directory.
type dirStore string

// tempPrefix starts the names of files being written. List skips them.
const tempPrefix = ".new-"

// abandonedAfter is the idle time after which the writer of a temporary file is considered dead.
const abandonedAfter = 12 * time.Hour

// renameTimeout bounds the retries of rename. An attempt count would not do, because a bulk delete can win the race
// many times in a row.
const renameTimeout = 5 * time.Second

func isTemporary(name string) bool { return strings.HasPrefix(name, tempPrefix) }

// removeAbandoned removes the temporary files of killed processes. Only a writer calls it, so that reading changes nothing.
// Errors are ignored, because the next writer tries again.
func removeAbandoned(dir string, is func(name string) bool) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if !is(entry.Name()) {
			continue
		}
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() && time.Since(info.ModTime()) > abandonedAfter {
			os.Remove(filepath.Join(dir, entry.Name()))
		}
	}
}

func (s dirStore) Put(_ context.Context, name string, r io.Reader, _ int64) error {
	if err := s.make(); err != nil {
		return err
	}
	removeAbandoned(string(s), isTemporary)
	root, err := os.OpenRoot(string(s))
	if err != nil {
		return err
	}
	defer root.Close()
	temporary := tempPrefix + rand.Text()
	file, err := root.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, r)
	if err == nil {
		err = file.Sync()
	}
	if err = errors.Join(err, file.Close()); err == nil {
		err = rename(root, temporary, name)
	}
	if err != nil {
		root.Remove(temporary)
		return err
	}
	return syncUpwards(root, path.Dir(name))
}

// make creates the directory but not its parent: a missing parent suggests an unmounted disk or a typo.
func (s dirStore) make() error {
	switch err := os.Mkdir(string(s), 0o700); {
	case errors.Is(err, fs.ErrExist):
		return nil
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("directory %s does not exist: mount its disk, or create it", filepath.Dir(string(s)))
	case err != nil:
		return err
	}
	return sys.Fsync(filepath.Dir(string(s)))
}

// rename moves a file into place, creating parent directories. It retries because a concurrent Delete may remove an
// empty parent just before the move.
func rename(root *os.Root, from, to string) error {
	for began := time.Now(); ; {
		err := root.MkdirAll(path.Dir(to), 0o700)
		if err == nil {
			err = root.Rename(from, to)
		}
		transient := errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrExist) // MkdirAll returns either on a concurrent removal
		if !transient || time.Since(began) > renameTimeout {
			return err
		}
	}
}

// syncUpwards fsyncs a directory and its ancestors, which may be new.
func syncUpwards(root *os.Root, dir string) error {
	for ; ; dir = path.Dir(dir) {
		file, err := root.Open(dir)
		if err == nil {
			err = errors.Join(file.Sync(), file.Close())
		}
		failed := err != nil && !errors.Is(err, fs.ErrNotExist)
		if failed || dir == "." {
			return err
		}
	}
}

func (s dirStore) Get(_ context.Context, name string) (io.ReadCloser, error) {
	root, err := os.OpenRoot(string(s))
	if err != nil {
		return nil, err
	}
	defer root.Close()
	file, err := root.Open(name)
	if isAbsent(err) {
		return nil, fs.ErrNotExist
	}
	if err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err != nil || info.IsDir() {
		file.Close()
		return nil, cmp.Or(err, fs.ErrNotExist)
	}
	return file, nil
}

func (s dirStore) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		objects, err := s.objects(ctx, prefix)
		for _, object := range objects {
			if !yield(object, nil) {
				return
			}
		}
		if err != nil {
			yield(Object{}, err)
		}
	}
}

// objects returns the objects sorted by full name, as S3 does. A directory walk would put "a/b" before "a.b".
func (s dirStore) objects(ctx context.Context, prefix string) ([]Object, error) {
	root, err := os.OpenRoot(string(s))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer root.Close()
	var objects []Object
	err = fs.WalkDir(root.FS(), path.Dir(prefix+"x"), func(name string, entry fs.DirEntry, err error) error {
		switch {
		case isAbsent(err):
			return nil // deleted meanwhile
		case name == "lost+found" && entry != nil:
			return fs.SkipDir // present at the root of a file system, and unreadable
		case err != nil:
			return err
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case name != "." && hidden(name) && entry.IsDir():
			return fs.SkipDir
		case hidden(name) || !entry.Type().IsRegular() || !strings.HasPrefix(name, prefix):
			return nil
		}
		info, err := entry.Info()
		if err == nil {
			objects = append(objects, Object{Name: name, Size: info.Size()})
		} else if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		return err
	})
	slices.SortFunc(objects, byName)
	return objects, err
}

// isAbsent reports whether err means that a file does not exist, including when its parent is not a directory.
func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

func byName(a, b Object) int { return strings.Compare(a.Name, b.Name) }

// Delete also removes directories that become empty.
func (s dirStore) Delete(_ context.Context, name string) error {
	root, err := os.OpenRoot(string(s))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer root.Close()
	if info, err := root.Lstat(name); err == nil && info.IsDir() {
		return nil
	}
	if err := root.Remove(name); err != nil {
		if isAbsent(err) {
			return nil
		}
		return err
	}
	above := path.Dir(name)
	for above != "." && root.Remove(above) == nil {
		above = path.Dir(above)
	}
	return syncUpwards(root, above)
}

func (s dirStore) Close() error { return nil }
