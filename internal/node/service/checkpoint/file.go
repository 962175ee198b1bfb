package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"geomq/broker/server/datadir"
	"geomq/internal/sys"
)

// maxFile limits the size of a file. It fits the three records of a voter with vote.MaxLogs logs.
const maxFile = 128 << 20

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

// FsyncTree syncs a data directory to disk: files first, then their directories. It ignores files that disappear meanwhile,
// the file system's own entries, and other users' entries beside the node's state. After an error, the directory must not
// be marked clean.
func FsyncTree(dir string) error {
	if err := fsyncDataDir(dir); err != nil {
		return fmt.Errorf("sync %s: %w", dir, err)
	}
	return nil
}

func fsyncDataDir(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if datadir.IsForeign(dir, path) {
			continue
		}
		isState := slices.Contains(stateNames, entry.Name())
		if err := fsyncEntry(path, entry, isState); err != nil {
			return err
		}
	}
	return sys.Fsync(dir)
}

// fsyncEntry syncs a file, or a directory with its contents. Unless isState is set, it skips what this process may not
// open, and has therefore not written.
func fsyncEntry(path string, entry fs.DirEntry, isState bool) error {
	var children []fs.DirEntry
	var err error
	switch {
	case entry.IsDir():
		children, err = os.ReadDir(path)
	case !entry.Type().IsRegular():
		return nil
	}
	for _, child := range children {
		if err := fsyncEntry(filepath.Join(path, child.Name()), child, isState); err != nil {
			return err
		}
	}
	if err == nil {
		err = sys.Fsync(path)
	}
	if !isState && errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return ignoreNotExist(err)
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
