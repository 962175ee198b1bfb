package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"geomq/internal/base/sys"
)

// maxFile limits the size of a file. It fits a marker for 10,000 logs.
const maxFile = 4 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Seal prefixes body with a checksum.
func Seal(body []byte) []byte {
	return append(fmt.Appendf(nil, "%08x\n", crc32.Checksum(body, castagnoli)), body...)
}

// Unseal returns the body that Seal was given, or an error if data is corrupt.
func Unseal(data []byte) ([]byte, error) {
	const prefix = 9
	if len(data) < prefix {
		return nil, errCorrupt
	}
	body := data[prefix:]
	if !bytes.Equal(data[:prefix], Seal(body)[:prefix]) {
		return nil, errCorrupt
	}
	return body, nil
}

// read returns the body of a checksummed file, or fs.ErrNotExist.
func read(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxFile))
	if err != nil {
		return nil, err
	}
	return Unseal(data)
}

// FsyncTree syncs everything below dir to disk: files first, then their directories. Files that disappear meanwhile are
// ignored. After an error, the directory must not be marked clean.
func FsyncTree(dir string) error {
	root, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	var dirs []string
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case entry.IsDir():
			dirs = append(dirs, path)
			return nil
		case !entry.Type().IsRegular():
			return nil
		}
		return ignoreNotExist(sys.Fsync(path))
	})
	for i := len(dirs) - 1; i >= 0 && err == nil; i-- {
		err = ignoreNotExist(sys.Fsync(dirs[i]))
	}
	if err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}

func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Save atomically replaces path with a checksummed file. It is for other state that a node needs before it reads any
// log.
func Save(path string, body []byte) error { return sys.ReplaceFileDurably(path, Seal(body)) }

// Load returns what Save wrote, or nil if the file is missing or corrupt.
func Load(path string) ([]byte, error) {
	body, err := read(path)
	if errors.Is(err, fs.ErrNotExist) || isCorrupt(err) {
		return nil, nil
	}
	return body, err
}
