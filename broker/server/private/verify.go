package private

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"geomq/internal/sys"
)

// Damage is the first place at which a stream's block files are not as the server wrote them.
type Damage struct {
	// Block is the number of the file, or 0 if the stream has no file at all.
	Block uint32
	// Position is the number of valid bytes at the start of the file.
	Position int
	// Missing indicates that the file does not exist.
	Missing bool
	// Tail indicates that no valid record follows, as after an interrupted write.
	Tail bool
}

// Verify reads all block files and returns the first damage, or nil. If the server closed the stream, its index is
// current, and indexed makes Verify also compare the files with that.
//
// It may be called while a server has the stream open. A concurrent write can then look like damage, but not twice at
// the same position.
func (f Files) Verify(indexed bool) (*Damage, error) {
	numbers, err := f.Blocks()
	if errors.Is(err, fs.ErrNotExist) || f.purging() {
		return nil, nil // the server is creating, purging or removing the stream
	}
	if err != nil {
		return nil, err
	}
	if len(numbers) == 0 {
		return &Damage{Missing: true, Tail: true}, nil
	}
	var x *index
	if indexed {
		x, _ = f.readIndex() // the server rebuilds a corrupt index
	}
	if x != nil {
		for _, b := range x.blocks {
			numbers = append(numbers, b.number)
		}
		slices.Sort(numbers)
		numbers = slices.Compact(numbers)
	}
	newest := numbers[len(numbers)-1]
	for _, number := range numbers {
		data, err := readFile(blockPath(f.msgs(), number))
		if errors.Is(err, fs.ErrNotExist) {
			if x == nil {
				continue // a running server has removed it
			}
			return &Damage{Block: number, Missing: true, Tail: number == newest}, nil
		}
		if err != nil {
			return nil, err
		}
		file := codecOf(f.stream(), number).decode(data)
		count, length := validPrefix(data, file.records)
		truncated := x != nil && x.listsMore(number, file.records)
		if truncated || !file.intact() {
			return &Damage{Block: number, Position: length, Tail: number == newest && count == len(file.records)}, nil
		}
	}
	return nil, nil
}

// purging reports whether the server has begun to replace the directory of the block files.
func (f Files) purging() bool {
	_, err := os.Stat(filepath.Join(string(f), "__new_msgs__"))
	return err == nil
}

// listsMore reports whether the index has a message in a block after the block's last record.
func (x *index) listsMore(number uint32, records []record) bool {
	at := slices.IndexFunc(x.blocks, func(b indexBlock) bool { return b.number == number })
	if at < 0 {
		return false
	}
	b := &x.blocks[at]
	return b.holds(b.last) && !slices.ContainsFunc(records, func(r record) bool { return r.sequence() >= b.last })
}

// validPrefix returns how many of the records are at the start of data without a gap, and their length in bytes.
func validPrefix(data []byte, records []record) (count, length int) {
	for i := range records {
		end := length + int(records[i].size())
		if end > len(data) || !bytes.Equal(data[end-checksumSize:end], records[i].checksum) {
			break
		}
		count++
		length = end
	}
	return count, length
}

// Truncate removes everything from the damage onwards. If it is interrupted, Verify still reports the damage.
func (f Files) Truncate(damage Damage) error {
	numbers, err := f.Blocks()
	if err != nil {
		return err
	}
	for _, number := range slices.Backward(numbers) {
		path := blockPath(f.msgs(), number)
		switch {
		case number > damage.Block:
			err = os.Remove(path)
		case number == damage.Block:
			err = replaceWithPrefix(path, damage.Position)
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(f.DropIndex(), sys.Fsync(f.msgs()))
}

// replaceWithPrefix truncates a file without changing other links to it.
func replaceWithPrefix(path string, length int) error {
	prefix, err := readStart(path, length)
	if err != nil {
		return err
	}
	return sys.ReplaceFileDurably(path, prefix)
}

// DropInvalid replaces each damaged block file with its valid records. The server would drop the records after an
// invalid one too.
func (f Files) DropInvalid() error {
	numbers, err := f.Blocks()
	if err != nil {
		return err
	}
	if err := f.DropIndex(); err != nil {
		return err
	}
	for _, number := range numbers {
		file, err := f.read(f.msgs(), number)
		if err == nil && !file.intact() {
			err = sys.ReplaceFileDurably(blockPath(f.msgs(), number), codecOf(f.stream(), number).encode(file.records))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ValidSnapshot reports whether data is a snapshot of a Raft group, which ends with a checksum.
func ValidSnapshot(group string, data []byte) bool {
	end := len(data) - checksumSize
	if end < 0 {
		return false
	}
	hash := newHash(group)
	hash.Write(data[:end])
	return bytes.Equal(hash.Sum(nil), data[end:])
}
