package private

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/nats-io/nats-server/v2/server/avl"

	"geomq/geo"
)

// The file msgs/index.db holds a stream's state, its subjects and its blocks. The server uses it at startup if all its blocks
// exist and the newest one is unchanged. Otherwise it reads every block twice.
const indexStart = "\x0b\x04" // magic and version

var errIndex = errors.New("the index is corrupt or has an unknown version")

type index struct {
	messages, bytes     uint64
	first, last         uint64
	firstTime, lastTime int64
	numSubjects         uint64
	subjects            []byte       // encoded, because there may be millions
	blocks              []indexBlock // ascending; never empty
	checksum            []byte       // the last bytes of the newest block
}

type indexBlock struct {
	number              uint32
	bytes, first, last  uint64
	firstTime, lastTime int64
	deleted             *avl.SequenceSet
}

func (b *indexBlock) holds(seq uint64) bool {
	return b.first <= seq && seq <= b.last && !b.deleted.Exists(seq)
}

func (b *indexBlock) messages() uint64 {
	if b.last < b.first {
		return 0
	}
	return b.last + 1 - b.first - uint64(b.deleted.Size())
}

// subjectCount is the number of a subject's messages, and bounds on their blocks. The server skips a subject that is not
// listed, and the blocks outside the bounds. A count that is too high or bounds that are too wide only cost time.
type subjectCount struct {
	total uint64 `server:"total"`
	first uint32 `server:"fblk"`
	last  uint32 `server:"lblk"`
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

func (d *decoder) int() int64 {
	v := d.uint()
	return int64(v>>1) ^ -int64(v&1)
}

func (d *decoder) subject() ([]byte, subjectCount) {
	return d.take(d.uint()), subjectCount{d.uint(), uint32(d.uint()), uint32(d.uint())}
}

func appendUints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func appendSubject(b, subject []byte, c subjectCount) []byte {
	return appendUints(append(appendUints(b, uint64(len(subject))), subject...), c.total, uint64(c.first), uint64(c.last))
}

// decodeState decodes the start of an index.
func decodeState(data []byte) (*index, *decoder) {
	data, ok := bytes.CutPrefix(data, []byte(indexStart))
	d := &decoder{data: data, failed: !ok}
	return &index{messages: d.uint(), bytes: d.uint(), first: d.uint(), firstTime: d.int(), last: d.uint(), lastTime: d.int()}, d
}

func indexChecksum(stream string, data []byte) []byte {
	hash := newHash(stream)
	hash.Write(data)
	return hash.Sum(nil)
}

func decodeIndex(stream string, data []byte) (*index, error) {
	end := len(data) - checksumSize
	if end < 0 || !bytes.Equal(data[end:], indexChecksum(stream, data[:end])) {
		return nil, errIndex
	}
	x, d := decodeState(data[:end])
	x.numSubjects = d.uint()
	x.subjects = d.data
	for n := x.numSubjects; n > 0 && !d.failed; n-- {
		d.subject()
	}
	x.subjects = x.subjects[:len(x.subjects)-len(d.data)]
	for n := d.uint(); n > 0 && !d.failed; n-- {
		b := indexBlock{number: uint32(d.uint()), bytes: d.uint(), first: d.uint(), firstTime: x.firstTime + d.int(), last: d.uint(), lastTime: x.firstTime + d.int()}
		b.deleted = new(avl.SequenceSet)
		deleted := d.uint()
		// Skip the counts of TTLs and schedules, which logs do not have.
		d.uint()
		d.uint()
		if deleted > 0 {
			set, size, err := avl.Decode(d.data)
			if err != nil {
				return nil, errIndex
			}
			b.deleted, d.data = set, d.data[size:]
		}
		x.blocks = append(x.blocks, b)
	}
	newest := d.uint()
	x.checksum = d.take(checksumSize)
	if d.failed || len(x.blocks) == 0 || uint64(x.newest().number) != newest {
		return nil, errIndex
	}
	return x, nil
}

func (x *index) newest() *indexBlock { return &x.blocks[len(x.blocks)-1] }

func (x *index) encode(stream string) []byte {
	b := binary.AppendVarint(appendUints([]byte(indexStart), x.messages, x.bytes, x.first), x.firstTime)
	b = binary.AppendVarint(appendUints(b, x.last), x.lastTime)
	b = appendUints(append(appendUints(b, x.numSubjects), x.subjects...), uint64(len(x.blocks)))
	for _, block := range x.blocks {
		b = binary.AppendVarint(appendUints(b, uint64(block.number), block.bytes, block.first), block.firstTime-x.firstTime)
		b = binary.AppendVarint(appendUints(b, block.last), block.lastTime-x.firstTime)
		b = appendUints(b, uint64(block.deleted.Size()), 0, 0)
		if block.deleted.Size() > 0 {
			b = append(b, block.deleted.Encode(nil)...)
		}
	}
	b = append(appendUints(b, uint64(x.newest().number)), x.checksum...)
	return append(b, indexChecksum(stream, b)...)
}

func (f Files) indexPath() string { return filepath.Join(f.msgs(), "index.db") }

// DropIndex removes the index, so that the server rebuilds it from all blocks.
func (f Files) DropIndex() error {
	if err := os.Remove(f.indexPath()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// IndexState compares an index with the block files.
type IndexState struct {
	// Current indicates that nothing was written after the index, and Complete that all its blocks exist.
	Current, Complete bool
	// Bounds are those of the stream when the index was written.
	Bounds Bounds
}

func (f Files) readIndex() (*index, error) {
	data, err := os.ReadFile(f.indexPath())
	if err != nil {
		return nil, err
	}
	return decodeIndex(f.stream(), data)
}

// Index verifies the index and compares it with the block files.
func (f Files) Index() (IndexState, error) {
	x, err := f.readIndex()
	if err != nil {
		return IndexState{}, err
	}
	state := IndexState{Bounds: Bounds{Floor: geo.Offset(x.first), End: geo.Offset(x.last)}}
	if at := slices.IndexFunc(x.blocks, func(b indexBlock) bool { return b.last >= x.first }); at >= 0 {
		state.Bounds.FloorBlock = x.blocks[at].number
	}
	numbers, err := f.Blocks()
	if err != nil || len(numbers) == 0 {
		return state, err
	}
	missing := func(b indexBlock) bool {
		_, found := slices.BinarySearch(numbers, b.number)
		return !found
	}
	newest := numbers[len(numbers)-1]
	state.Complete = !slices.ContainsFunc(x.blocks, missing)
	state.Current = newest == x.newest().number && bytes.Equal(f.lastChecksum(newest), x.checksum)
	return state, nil
}

// lastChecksum returns the last bytes of a block file, or zeros if it is empty or unreadable.
func (f Files) lastChecksum(number uint32) []byte {
	sum := make([]byte, checksumSize)
	if file, err := os.Open(blockPath(f.msgs(), number)); err == nil {
		defer file.Close()
		if info, err := file.Stat(); err == nil {
			_, _ = file.ReadAt(sum, info.Size()-checksumSize)
		}
	}
	return sum
}
