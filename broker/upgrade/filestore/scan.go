package filestore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/klauspost/compress/s2"

	"geomq/broker/server/blockfile"
	"geomq/geo"
	"geomq/geo/entry"
)

// sectorSize is the smallest sector. A kill or a full disk interrupts a write only at a multiple of it.
const sectorSize = 512

// sampleBytes is how much of each file is compressed to estimate the ratio.
const sampleBytes = 256 << 10

// Contents describes what the files of a stream have.
type Contents struct {
	// Offsets is the extent. It includes a lost front.
	Offsets  geo.Range
	Messages uint64
	// Bytes is about the size of the messages, and Compressed that after a fast compression.
	Bytes, Compressed int64
	// Damaged are the offsets whose messages are known to be lost. Suspect includes those that may have been lost with a file.
	Damaged geo.Ranges `json:",omitzero"`
	Suspect geo.Ranges `json:",omitzero"`
	// End is the last offset that is recorded to have been written. CorruptTail is set if unreadable bytes follow the last record.
	End         geo.Offset `json:",omitzero"`
	CorruptTail bool       `json:",omitzero"`
	// Corrupt is set if a file has unreadable bytes, other than those of an interrupted write.
	Corrupt bool `json:",omitzero"`
}

// Files are the block files of a stream.
type Files struct {
	Contents
	stream, msgs string
	blocks       []blockFile
	present      geo.Ranges
}

type blockFile struct {
	number uint32
	// offsets has those of its messages.
	offsets geo.Range
}

// Size returns the size of the block files in the directory of a stream.
func Size(dir string) (size int64) {
	files, _ := os.ReadDir(msgsOf(dir)) // Scan reports the error
	for _, file := range files {
		if info, err := file.Info(); err == nil && strings.HasSuffix(file.Name(), ".blk") {
			size += info.Size()
		}
	}
	return size
}

// msgsOf returns the directory of the block files. A purge counts as done once its new directory has one.
func msgsOf(dir string) string {
	purged := filepath.Join(dir, "__new_msgs__")
	if blocks, _ := listBlocks(purged); len(blocks) > 0 {
		return purged
	}
	return filepath.Join(dir, "msgs")
}

func listBlocks(msgs string) (blocks []blockFile, _ error) {
	files, err := os.ReadDir(msgs)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, file := range files {
		name, isBlock := strings.CutSuffix(file.Name(), ".blk")
		if number, err := strconv.ParseUint(name, 10, 32); isBlock && err == nil {
			blocks = append(blocks, blockFile{number: uint32(number)})
		}
	}
	slices.SortFunc(blocks, func(a, b blockFile) int { return int(a.number) - int(b.number) })
	return blocks, nil
}

func (f *Files) read(ctx context.Context, number uint32) (*blockfile.Block, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return blockfile.Files(filepath.Dir(f.msgs)).ReadIn(f.msgs, number)
}

// Scan reads all files in the directory of a stream, and passes the size of each block file to progress. In a compacted stream,
// messages disappear without a trace, so fewer losses can be found.
func Scan(ctx context.Context, dir string, compacted bool, progress func(bytes int64)) (*Files, error) {
	f := &Files{stream: filepath.Base(dir), msgs: msgsOf(dir)}
	var err error
	if f.blocks, err = listBlocks(f.msgs); err != nil {
		return nil, err
	}
	s := scanner{Files: f, compacted: compacted, index: readIndex(f.msgs, f.stream)}
	for i := range f.blocks {
		b, err := f.read(ctx, f.blocks[i].number)
		if err != nil {
			return nil, err
		}
		s.addBlock(&f.blocks[i], b)
		progress(int64(b.FileSize))
	}
	s.finish(dir)
	return f, nil
}

// scanner is the state of Scan.
type scanner struct {
	*Files
	compacted bool
	index     *index // nil if there is none
	// indexIsCurrent is set if the file that was added last is unchanged since the index, and was its newest.
	indexIsCurrent bool

	tombstones []geo.Offset
	// last is the offset of the last message or skipped sequence.
	last geo.Offset
	// unreadable counts the corrupt bytes since then. mayLack is set after padding and at the start of a file.
	unreadable int
	mayLack    bool

	// headBlock has the first message, and headIsCorrupt is set if unreadable bytes precede it there.
	headBlock     uint32
	headIsCorrupt bool
}

func (s *scanner) addBlock(file *blockFile, b *blockfile.Block) {
	s.mayLack = true
	file.offsets.First = s.last + 1
	for r := range b.Records {
		s.addRecord(file.number, r)
	}
	file.offsets.Last = s.last
	s.Corrupt = s.Corrupt || b.CorruptTail
	if b.CorruptTail || b.Torn {
		s.unreadable++
	}
	if len(b.Data) > 0 || b.CorruptTail { // the server may have begun an empty file after it
		s.CorruptTail = b.CorruptTail || (b.Torn && b.FileSize%sectorSize != 0)
	}
	if x := s.index; x != nil {
		unchanged := bytes.HasSuffix(b.Data, x.checksum) || (len(b.Data) == 0 && binary.LittleEndian.Uint64(x.checksum) == 0)
		s.indexIsCurrent = file.number == x.newest && unchanged
	}

	size := int64(len(b.Data))
	s.Bytes += size
	sample := b.Data[:min(size, sampleBytes)]
	if compressed := s2.EstimateBlockSize(sample); compressed > 0 {
		size = size * int64(compressed) / int64(len(sample))
	}
	s.Compressed += size
}

func (s *scanner) addRecord(block uint32, r *blockfile.Record) {
	s.unreadable += r.Unreadable
	s.Corrupt = s.Corrupt || s.unreadable > 0
	switch {
	case r.IsTombstone():
		s.tombstones = append(s.tombstones, r.Offset)
		return
	case r.Offset == 0:
		s.mayLack = true
		return
	case r.Offset <= s.last: // the server ignores it too
		return
	}
	switch {
	case s.unreadable > 0 && s.last == 0 && s.compacted: // it has no floor, and the bytes had room for these
		lost := min(geo.Offset(s.unreadable/blockfile.MinRecord+1), r.Offset-1)
		s.Damaged = appendRange(s.Damaged, r.Offset-lost, r.Offset-1)
	case s.last == 0: // see lostFront
	case s.unreadable > 0:
		s.Damaged = appendRange(s.Damaged, s.last+1, r.Offset-1)
	case s.mayLack && !s.compacted:
		s.Suspect = appendRange(s.Suspect, s.last+1, r.Offset-1)
	}
	if r.IsMessage() {
		if s.headBlock == 0 {
			s.headBlock = block
			s.headIsCorrupt = s.unreadable > 0
		}
		s.present = appendRange(s.present, r.Offset, r.Offset)
	}
	s.last = r.Offset
	s.unreadable = 0
	s.mayLack = false
}

// finish applies the tombstones, the index and the bounds.
func (s *scanner) finish(dir string) {
	known := s.knownBounds(dir)
	slices.Sort(s.tombstones)
	deleted := geo.RangesOf(slices.Compact(s.tombstones))
	last := max(s.last, max(known.floor, 1)-1)
	if len(deleted) > 0 {
		last = max(last, deleted[len(deleted)-1].Last)
	}
	recorded := s.present.Len()
	if s.indexIsCurrent { // it knows which of the unreadable messages were deleted
		last = max(last, s.index.end)
		s.Damaged = geo.Minus(s.index.present, s.present).Intersect(geo.Range{First: known.floor, Last: last})
		s.present = geo.Minus(s.present, geo.Minus(s.present, s.index.present))
		s.CorruptTail = false
	} else {
		s.Damaged = geo.Minus(s.Damaged.Add(s.lostFront(known, last)), deleted)
		s.present = geo.Minus(s.present, deleted)
	}

	first := last + 1
	if occupied := geo.Union(s.present, s.Damaged); len(occupied) > 0 {
		first = occupied[0].First
	}
	// If a later message is gone too, retention has passed the noted front.
	if noted := readLostFront(dir, first); noted.First < first && first <= noted.Last+1 {
		s.Damaged = s.Damaged.Add(geo.Range{First: noted.First, Last: first - 1})
		first = noted.First
	}
	s.Offsets = geo.Range{First: first, Last: last}
	s.Suspect = geo.Union(geo.Minus(s.Suspect, deleted), s.Damaged).Intersect(s.Offsets)
	s.End = known.end
	s.Messages = s.present.Len()
	share := float64(s.Messages) / float64(max(recorded, 1))
	s.Bytes = int64(float64(s.Bytes) * share)
	s.Compressed = int64(float64(s.Compressed) * share)
}

// knownBounds combines the file of that name with the index, which is more recent after a clean shutdown.
func (s *scanner) knownBounds(dir string) bounds {
	known := readBounds(dir)
	if s.index == nil {
		return known
	}
	// Without that file, retention may have removed any number of files since the index was written.
	if known.floor > 0 && s.index.floor > known.floor {
		known.floor = s.index.floor
		known.floorBlock = s.index.floorBlock
	}
	known.end = max(known.end, s.index.end)
	return known
}

// lostFront returns the offsets from the floor that are missing before the first readable message.
//
// The floor may be behind, and the server may have compacted the oldest file since. Nothing is lost as long as that file has
// readable messages, and no corrupt bytes before them.
func (s *scanner) lostFront(known bounds, last geo.Offset) geo.Range {
	first := last + 1
	if len(s.present) > 0 {
		first = s.present[0].First
	}
	isIntact := s.headBlock > 0 && s.headBlock <= known.floorBlock && !s.headIsCorrupt
	if known.floor == 0 || isIntact {
		return geo.Range{First: 1}
	}
	return geo.Range{First: known.floor, Last: first - 1}
}

// Read yields the messages that Scan has found. Each is valid until the next one.
func (f *Files) Read(ctx context.Context) iter.Seq2[*entry.Entry, error] {
	return f.ReadOffsets(ctx, geo.Ranges{f.Offsets})
}

// ReadOffsets is like Read for some offsets.
func (f *Files) ReadOffsets(ctx context.Context, offsets geo.Ranges) iter.Seq2[*entry.Entry, error] {
	wanted := geo.Minus(f.present, geo.Minus(f.present, offsets))
	return func(yield func(*entry.Entry, error) bool) {
		for _, file := range f.blocks {
			left := slices.Clone(wanted.Intersect(file.offsets))
			if len(left) == 0 {
				continue
			}
			b, err := f.read(ctx, file.number)
			if err != nil {
				yield(nil, err)
				return
			}
			for r := range b.Records {
				if len(left) == 0 || !r.IsMessage() || r.Offset != left[0].First {
					continue
				}
				if !yield(&r.Entry, nil) {
					return
				}
				left[0].First++
				if left[0].Len() == 0 {
					left = left[1:]
				}
			}
			if len(left) > 0 {
				yield(nil, fmt.Errorf("offset %d in %s is no longer readable; check the disk", left[0].First, f.msgs))
				return
			}
		}
	}
}
