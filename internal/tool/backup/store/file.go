package store

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/internal/sys"
)

// ErrFinished is returned on an attempt to write to a tar file that already holds a backup.
var ErrFinished = errors.New("the file already holds a backup: use a new file name, or a directory, which can hold several backups")

// block is the tar block size.
const block = 512

// file stores one backup in a tar file. It writes to a temporary file, and reads through an index of object positions.
type file struct {
	path     string
	finished bool // the file already existed and is read-only

	mu      sync.Mutex
	tar     *os.File // nil before the first Put
	closed  bool
	end     int64
	index   map[string]part
	missing map[string]error // failed puts that were not retried successfully
}

// part locates an object's data in the file.
type part struct{ at, size int64 }

func newFile(path string) *file {
	return &file{path: path, index: map[string]part{}, missing: map[string]error{}}
}

func readFile(path string) (*file, error) {
	opened, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	index, err := indexOf(opened)
	if err != nil {
		opened.Close()
		return nil, err
	}
	return &file{path: path, finished: true, tar: opened, index: index}, nil
}

// indexOf builds the index from the tar headers. If a name occurs twice, the later entry wins.
func indexOf(file *os.File) (map[string]part, error) {
	index := map[string]part{}
	for r := tar.NewReader(file); ; {
		header, err := r.Next()
		if err == io.EOF && len(index) > 0 {
			return index, nil
		}
		notTar := errors.Is(err, tar.ErrHeader) && len(index) == 0
		if err == io.EOF || notTar {
			return nil, errors.New("the file is not a backup: it is empty or not a tar file; if it is compressed, decompress it first")
		}
		if err != nil {
			return nil, fmt.Errorf("the tar file is corrupt or truncated: copy it again (%w)", err)
		}
		if sparse(header) {
			return nil, errors.New("the tar file was created with --sparse: create it again without that option")
		}
		at, err := file.Seek(0, io.SeekCurrent) // tar.Reader does not read ahead
		if err != nil {
			return nil, err
		}
		if header.Typeflag == tar.TypeReg {
			index[path.Clean(header.Name)] = part{at, header.Size}
		}
	}
}

func sparse(header *tar.Header) bool {
	for key := range header.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return true
		}
	}
	return header.Typeflag == tar.TypeGNUSparse
}

// Put writes the data first, and the header once the size is known.
func (f *file) Put(_ context.Context, name string, r io.Reader, _ int64) error {
	if f.finished {
		return ErrFinished
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.begin(); err != nil {
		return err
	}
	written, err := f.append(name, r)
	if err != nil {
		f.missing[name] = err
		return errors.Join(err, f.tar.Truncate(f.end))
	}
	f.index[name] = written
	f.end = roundUp(written.at + written.size)
	delete(f.missing, name)
	return nil
}

func (f *file) begin() (err error) {
	if f.closed {
		return fs.ErrClosed
	}
	if f.tar != nil {
		return nil
	}
	dir, name := filepath.Split(f.path)
	removeAbandoned(dir, func(other string) bool { return strings.HasPrefix(other, name+".") && strings.HasSuffix(other, ".new") })
	f.tar, err = os.CreateTemp(dir, name+".*.new")
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("directory %s does not exist: mount its disk, or create it", filepath.Clean(dir))
	}
	return err
}

func (f *file) append(name string, r io.Reader) (part, error) {
	head, err := header(name, 0)
	if err != nil {
		return part{}, err
	}
	at := f.end + int64(len(head))
	size, err := io.Copy(io.NewOffsetWriter(f.tar, at), r)
	if err != nil {
		return part{}, err
	}
	if head, err = header(name, size); err == nil {
		_, err = f.tar.WriteAt(head, f.end)
	}
	return part{at, size}, err
}

// header returns a tar header in GNU format, which is portable and whose length does not depend on the size.
func header(name string, size int64) ([]byte, error) {
	var head bytes.Buffer
	err := tar.NewWriter(&head).WriteHeader(&tar.Header{
		Format: tar.FormatGNU, Typeflag: tar.TypeReg, Name: name, Size: size, Mode: 0o600, ModTime: time.Now().Truncate(time.Second),
	})
	return head.Bytes(), err
}

func roundUp(n int64) int64 { return (n + block - 1) / block * block }

func (f *file) Get(_ context.Context, name string) (io.ReadCloser, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil, fs.ErrClosed
	}
	at, is := f.index[name]
	if !is {
		return nil, fs.ErrNotExist
	}
	return io.NopCloser(io.NewSectionReader(f.tar, at.at, at.size)), nil
}

func (f *file) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		f.mu.Lock()
		names := slices.Sorted(maps.Keys(f.index))
		index := maps.Clone(f.index)
		f.mu.Unlock()
		for _, name := range names {
			if strings.HasPrefix(name, prefix) && !yield(Object{Name: name, Size: index[name].size}, nil) {
				return
			}
		}
	}
}

func (f *file) Delete(context.Context, string) error {
	return fmt.Errorf("cannot delete objects from a single-file backup: delete %s itself (%w)", f.path, errors.ErrUnsupported)
}

// Close moves the file to its final name. It fails if a Put failed or the name exists by now.
func (f *file) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || f.tar == nil || f.finished {
		return f.release()
	}
	err := f.checkComplete()
	if err == nil {
		err = f.tar.Truncate(f.end + 2*block) // the end-of-archive marker
	}
	if err == nil {
		err = f.tar.Sync()
	}
	if err == nil {
		err = renameNoReplace(f.tar.Name(), f.path)
	}
	if err = errors.Join(err, f.release()); err != nil {
		return fmt.Errorf("finish %s: %w", f.path, err)
	}
	return sys.Fsync(filepath.Dir(f.path))
}

func (f *file) checkComplete() error {
	for name, err := range f.missing {
		return fmt.Errorf("the incomplete backup was removed, %q is missing: %w", name, err)
	}
	return nil
}

// renameNoReplace moves a file to a name that must not exist. It falls back to a rename on file systems without hard
// links.
func renameNoReplace(temporary, name string) error {
	err := os.Link(temporary, name)
	if errors.Is(err, fs.ErrExist) {
		return ErrFinished
	}
	if err == nil {
		return nil // release removes the temporary name
	}
	if _, err := os.Lstat(name); err == nil {
		return ErrFinished
	}
	return os.Rename(temporary, name)
}

func (f *file) discard() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.release()
}

// release closes the file and removes its temporary name.
func (f *file) release() error {
	if f.closed || f.tar == nil {
		f.closed = true
		return nil
	}
	f.closed = true
	err := f.tar.Close()
	if !f.finished {
		os.Remove(f.tar.Name())
	}
	return err
}
