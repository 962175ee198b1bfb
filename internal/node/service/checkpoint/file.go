package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"geomq/internal/sys"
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
		return nil, errChecksum
	}
	body := data[prefix:]
	if !bytes.Equal(data[:prefix], Seal(body)[:prefix]) {
		return nil, errChecksum
	}
	return body, nil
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

// Load returns what Save wrote. Its errors are those of sys.LoadFile.
func Load(path string) (body []byte, err error) {
	if info, err := os.Stat(path); err == nil && info.Size() > maxFile {
		return nil, fmt.Errorf("%s is %w: it has %d bytes", path, sys.ErrCorrupt, info.Size())
	}
	err = sys.LoadFile(path, func(data []byte) (err error) {
		body, err = Unseal(data)
		return err
	})
	return body, err
}
