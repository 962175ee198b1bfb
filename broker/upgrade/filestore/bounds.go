package filestore

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server/avl"

	"geomq/broker/server/blockfile"
	"geomq/geo"
	"geomq/geo/varint"
	"geomq/internal/sys"
)

// bounds are the offsets that a log's files must have, unless they were deleted or skipped. Zero means unknown.
type bounds struct {
	// floor is the lowest offset that retention has not removed, and floorBlock the number of its file.
	floor      geo.Offset
	floorBlock uint32
	end        geo.Offset
}

// boundsFile has one line: floor, floorBlock, end, the number of its file, a reserved floor, and the CRC-32 of those.
const boundsFile = "bounds"

// readBounds returns the zero value if the file is missing or corrupt.
func readBounds(dir string) (b bounds) {
	text, _ := os.ReadFile(filepath.Join(dir, boundsFile))
	var endBlock, checksum uint32
	var reserved geo.Offset
	_, err := fmt.Sscanf(string(text), "%d %d %d %d %d %x", &b.floor, &b.floorBlock, &b.end, &endBlock, &reserved, &checksum)
	if err != nil || crc32.ChecksumIEEE(text[:bytes.LastIndexByte(text, ' ')]) != checksum {
		return bounds{}
	}
	b.floor = max(b.floor, reserved) // after a power failure, retention may have reached that
	return b
}

// ForgetFloor removes the floor from the bounds of a stream, before a server runs that does not record its retention.
func ForgetFloor(dir string) error {
	b := readBounds(dir)
	if b.floor == 0 {
		return nil
	}
	line := fmt.Appendf(nil, "%20d %10d %20d %10d %20d", 0, 0, b.end, 0, 0)
	return sys.ReplaceFileDurably(filepath.Join(dir, boundsFile), fmt.Appendf(line, " %08x\n", crc32.ChecksumIEEE(line)))
}

// readLostFront returns the noted range. If the note is unreadable, any offset before first may be lost.
func readLostFront(dir string, first geo.Offset) (r geo.Range) {
	text, err := os.ReadFile(filepath.Join(dir, "lost-front"))
	if errors.Is(err, fs.ErrNotExist) {
		return geo.Range{First: 1}
	}
	if _, err := fmt.Sscan(string(text), &r.First, &r.Last); err != nil || r.First == 0 || r.Len() == 0 {
		return geo.Range{First: 1, Last: first - 1}
	}
	return r
}

// index is the state of a stream at an earlier time.
type index struct {
	bounds
	// present has the offsets that had a message.
	present geo.Ranges
	// newest is the number of the newest file, which ended with checksum.
	newest   uint32
	checksum []byte
}

// readIndex returns nil if the file is missing or corrupt, or has another version. Its numbers are varints:
//
//	magic:1 version:1  messages bytes first time last time
//	count  (subject total first-block last-block)...
//	count  (number bytes first time last time deleted ttls schedules [set of deleted sequences])...
//	newest-block  its checksum:8  checksum:8
func readIndex(msgs, stream string) *index {
	data, _ := os.ReadFile(filepath.Join(msgs, "index.db"))
	end := max(len(data)-blockfile.ChecksumSize, 0)
	hash := blockfile.NewHash(stream)
	hash.Write(data[:end])
	body, isKnown := bytes.CutPrefix(data[:end], []byte("\x0b\x04"))
	if !isKnown || !bytes.Equal(hash.Sum(nil), data[end:]) {
		return nil
	}
	r := varint.NewReader(body)
	skip := func(numbers int) {
		for range numbers {
			r.Uint()
		}
	}
	readRange := func() (offsets geo.Range) {
		offsets.First = geo.Offset(r.Uint())
		skip(1)
		offsets.Last = geo.Offset(r.Uint())
		skip(1)
		return offsets
	}
	skip(2)
	all := readRange()
	x := &index{bounds: bounds{floor: all.First, end: all.Last}}
	for range r.Count() {
		r.Bytes()
		skip(3)
	}
	for range r.Count() {
		number := uint32(r.Uint())
		skip(1)
		offsets := readRange().Intersect(all)
		hasDeleted := r.Uint() > 0
		skip(2)
		if x.floorBlock == 0 && offsets.Len() > 0 {
			x.floorBlock = number
		}
		deleted := new(avl.SequenceSet)
		if hasDeleted {
			var size int
			var err error
			if deleted, size, err = avl.Decode(body[len(body)-r.Len():]); err != nil {
				return nil
			}
			r.Next(size)
		}
		x.addPresent(offsets, deleted)
	}
	x.newest = uint32(r.Uint())
	x.checksum = r.Next(blockfile.ChecksumSize)
	if r.Failed() {
		return nil
	}
	x.present = geo.Union(x.present)
	return x
}

func (x *index) addPresent(offsets geo.Range, deleted *avl.SequenceSet) {
	deleted.Range(func(sequence uint64) bool {
		if offset := geo.Offset(sequence); offsets.Contains(offset) {
			x.present = appendRange(x.present, offsets.First, offset-1)
			offsets.First = offset + 1
		}
		return true
	})
	x.present = appendRange(x.present, offsets.First, offsets.Last)
}

// appendRange adds offsets that follow those of s, without copying it.
func appendRange(s geo.Ranges, first, last geo.Offset) geo.Ranges {
	switch n := len(s); {
	case first > last || first == 0:
	case n > 0 && s[n-1].Last+1 == first:
		s[n-1].Last = last
	default:
		s = append(s, geo.Range{First: first, Last: last})
	}
	return s
}
