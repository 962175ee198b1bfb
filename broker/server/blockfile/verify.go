package blockfile

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"geomq/geo"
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
		b, err := f.Read(number)
		if errors.Is(err, fs.ErrNotExist) {
			if x == nil {
				continue // a running server has removed it
			}
			return &Damage{Block: number, Missing: true, Tail: number == newest}, nil
		}
		if err != nil {
			return nil, err
		}
		valid := scanBlock(b)
		truncated := x != nil && x.listsAfter(number, valid.last)
		if truncated || valid.hasMore || b.CorruptTail || b.Torn {
			return &Damage{Block: number, Position: valid.length, Tail: number == newest && !valid.hasMore}, nil
		}
	}
	return nil, nil
}

// purging reports whether the server has begun to replace the directory of the block files.
func (f Files) purging() bool {
	_, err := os.Stat(filepath.Join(string(f), "__new_msgs__"))
	return err == nil
}

// listsAfter reports whether the index has a message in a block after the offset last.
func (x *index) listsAfter(number uint32, last geo.Offset) bool {
	at := slices.IndexFunc(x.blocks, func(b indexBlock) bool { return b.number == number })
	if at < 0 {
		return false
	}
	b := &x.blocks[at]
	return b.holds(b.last) && uint64(last) < b.last
}

// validPrefix describes the records with which a file begins.
type validPrefix struct {
	length  int        // in bytes; 0 for a compressed file, which cannot be truncated
	hasMore bool       // valid records follow it
	last    geo.Offset // the highest offset of all valid records
}

func scanBlock(b *Block) (p validPrefix) {
	gap := false
	for r := range b.Records {
		p.last = max(p.last, r.Offset)
		gap = gap || r.Unreadable > 0
		if !gap && !b.compressed {
			p.length = r.end
		}
	}
	damaged := b.CorruptTail || b.Torn
	p.hasMore = gap || (b.compressed && damaged && p.last > 0)
	return p
}

// Truncate removes everything from the damage onwards. If it is interrupted, Verify still reports the damage.
func (f Files) Truncate(damage Damage) error {
	numbers, err := f.Blocks()
	if err != nil {
		return err
	}
	for _, number := range slices.Backward(numbers) {
		path := f.Path(number)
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

// ValidSnapshot reports whether data is a snapshot of a Raft group.
func ValidSnapshot(group string, data []byte) bool { return hasChecksum(group, data) }

// hasChecksum reports whether data ends with the checksum of its other bytes.
func hasChecksum(key string, data []byte) bool {
	end := len(data) - ChecksumSize
	if end < 0 {
		return false
	}
	hash := NewHash(key)
	hash.Write(data[:end])
	return bytes.Equal(hash.Sum(nil), data[end:])
}
