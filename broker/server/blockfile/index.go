package blockfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server/avl"
)

// The file msgs/index.db holds a stream's state, its subjects and its blocks. The server uses it at startup if all its blocks
// exist and the newest one is unchanged. Otherwise it reads every block twice.
const indexStart = "\x0b\x04" // magic and version

var errIndex = errors.New("the index is corrupt or has an unknown version")

// index has what Verify needs of that file.
type index struct {
	blocks []indexBlock // ascending
}

type indexBlock struct {
	number      uint32
	first, last uint64
	deleted     *avl.SequenceSet
}

func (b *indexBlock) holds(seq uint64) bool {
	return b.first <= seq && seq <= b.last && !b.deleted.Exists(seq)
}

// decoder reads varints. After an error it returns zeros.
type decoder struct {
	data   []byte
	failed bool
}

func (d *decoder) take(n uint64) (taken []byte) {
	if d.failed = d.failed || n > uint64(len(d.data)); d.failed {
		return nil
	}
	taken, d.data = d.data[:n], d.data[n:]
	return taken
}

func (d *decoder) uint() uint64 {
	v, n := binary.Uvarint(d.data)
	if d.failed = d.failed || n <= 0; d.failed {
		return 0
	}
	d.data = d.data[n:]
	return v
}

// skip passes n varints.
func (d *decoder) skip(n int) {
	for range n {
		d.uint()
	}
}

func decodeIndex(stream string, data []byte) (*index, error) {
	if !hasChecksum(stream, data) {
		return nil, errIndex
	}
	data, ok := bytes.CutPrefix(data[:len(data)-ChecksumSize], []byte(indexStart))
	d := &decoder{data: data, failed: !ok}
	d.skip(6) // the stream's state
	for subjects := d.uint(); subjects > 0 && !d.failed; subjects-- {
		d.take(d.uint())
		d.skip(3) // its count, and its first and last block
	}
	x := &index{}
	for blocks := d.uint(); blocks > 0 && !d.failed; blocks-- {
		x.blocks = append(x.blocks, d.block())
	}
	if d.failed || len(x.blocks) == 0 {
		return nil, errIndex
	}
	return x, nil
}

func (d *decoder) block() indexBlock {
	b := indexBlock{number: uint32(d.uint()), deleted: new(avl.SequenceSet)}
	d.skip(1) // its size
	b.first = d.uint()
	d.skip(1) // the time of that
	b.last = d.uint()
	d.skip(1)
	deleted := d.uint()
	d.skip(2) // the counts of TTLs and schedules
	if deleted == 0 || d.failed {
		return b
	}
	set, size, err := avl.Decode(d.data)
	if err != nil {
		d.failed = true
		return b
	}
	b.deleted = set
	d.take(uint64(size))
	return b
}

func (f Files) indexPath() string { return filepath.Join(f.msgs(), "index.db") }

// DropIndex removes the index, so that the server rebuilds it from all blocks.
func (f Files) DropIndex() error {
	if err := os.Remove(f.indexPath()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (f Files) readIndex() (*index, error) {
	data, err := os.ReadFile(f.indexPath())
	if err != nil {
		return nil, err
	}
	return decodeIndex(f.stream(), data)
}
