package marks

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"geomq/geo/files"
)

// maxFile bounds what is read of a file: marks of 10,000 logs fit.
const maxFile = 4 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// seal puts a checksum in front of body.
func seal(body []byte) []byte {
	return append(fmt.Appendf(nil, "%08x\n", crc32.Checksum(body, castagnoli)), body...)
}

// unseal returns the body that seal was given, or errDamaged.
func unseal(data []byte) ([]byte, error) {
	const prefix = 9
	if len(data) < prefix {
		return nil, errDamaged
	}
	body := data[prefix:]
	if !bytes.Equal(data[:prefix], seal(body)[:prefix]) {
		return nil, errDamaged
	}
	return body, nil
}

// read returns a sealed file's body. Where there is none, it returns
// fs.ErrNotExist.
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
	return unseal(data)
}

// FsyncTree writes everything below folder to disk: files first, then the folders
// that name them. What vanishes meanwhile is passed over. An error says which
// file could not be written; the folder must not be marked clean then.
func FsyncTree(folder string) error {
	root, err := filepath.EvalSymlinks(folder)
	if err != nil {
		return fmt.Errorf("sync %s: %w", folder, err)
	}
	var folders []string
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case entry.IsDir():
			folders = append(folders, path)
			return nil
		case !entry.Type().IsRegular():
			return nil
		}
		return passOver(files.Sync(path))
	})
	for i := len(folders) - 1; i >= 0 && err == nil; i-- {
		err = passOver(files.Sync(folders[i]))
	}
	if err != nil {
		return fmt.Errorf("sync %s: %w", folder, err)
	}
	return nil
}

func passOver(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Save puts a file with a checksum in path's place, or leaves what is there. For what
// else a node has to know before it reads any log.
func Save(path string, body []byte) error { return files.ReplaceSafely(path, seal(body)) }

// Load returns what Save has put there, and nothing where there is none, or none that
// is whole.
func Load(path string) ([]byte, error) {
	body, err := read(path)
	if errors.Is(err, fs.ErrNotExist) || isDamaged(err) {
		return nil, nil
	}
	return body, err
}
