package blockfile

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"geomq/internal/sys"
)

// Files is the directory of a stream or of a Raft group. Its records are in the files msgs/N.blk.
type Files string

func (f Files) stream() string { return filepath.Base(string(f)) }
func (f Files) msgs() string   { return filepath.Join(string(f), "msgs") }

// Path returns the path of a block file.
func (f Files) Path(number uint32) string {
	return filepath.Join(f.msgs(), strconv.FormatUint(uint64(number), 10)+".blk")
}

// Blocks returns the numbers of the block files in ascending order.
func (f Files) Blocks() (numbers []uint32, err error) {
	files, err := os.ReadDir(f.msgs())
	for _, file := range files {
		name, ok := strings.CutSuffix(file.Name(), ".blk")
		if number, err := strconv.ParseUint(name, 10, 32); ok && err == nil {
			numbers = append(numbers, uint32(number))
		}
	}
	slices.Sort(numbers)
	return numbers, err
}

// DecompressNewest decompresses the file to which a server may append after its start: the newest one that has a record. After a
// kill, the server drops an empty or torn newest file, and would append plain records to the compressed one before it.
func (f Files) DecompressNewest() error {
	numbers, _ := f.Blocks() // the server cannot load the stream either
	for _, number := range slices.Backward(numbers) {
		if f.isCompressed(number) {
			if err := f.decompress(number); err != nil {
				return fmt.Errorf("decompress the newest block file of %s: %w", f.stream(), err)
			}
			return nil
		}
		if f.beginsWithRecord(number) {
			break
		}
	}
	return nil
}

func (f Files) isCompressed(number uint32) bool {
	start, _ := readStart(f.Path(number), len(compressedStart))
	return string(start) == compressedStart
}

// beginsWithRecord reports whether the first record of a plain file is intact, and is not padding.
func (f Files) beginsWithRecord(number uint32) bool {
	start, err := readStart(f.Path(number), MinRecord)
	if err != nil || len(start) < MinRecord {
		return false
	}
	start, err = readStart(f.Path(number), max(lengthOf(start), MinRecord))
	if err != nil {
		return false
	}
	b := Block{hash: f.hashOf(number)}
	var first Record
	return b.decode(start, &first) > 0 && first.Offset > 0
}

func (f Files) decompress(number uint32) error {
	b, err := f.Read(number)
	if err != nil {
		return err
	}
	if b.CorruptTail {
		return nil // the server cannot append to a file that it cannot load
	}
	return sys.ReplaceFileDurably(f.Path(number), b.Data)
}

// readStart returns up to the first n bytes of a file.
func readStart(path string, n int) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, int64(n)))
}
