package private

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/klauspost/compress/s2"
	"github.com/minio/highwayhash"
	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/geo/entry"
)

// A stream's messages are in the files msgs/N.blk. Each is a sequence of records, with little-endian integers:
//
//	length:4 sequence:8 time:8 subject length:2 subject [header length:4 header] body checksum:8
//
// A compressed file has the prefix "cmp", and an S2 stream of everything but the last checksum, which follows it.
const (
	recordStart  = 22
	checksumSize = 8
	minRecord    = recordStart + checksumSize

	hasHeader = 1 << 31 // in the length
	skipped   = 1 << 63 // in the sequence: it has no message
	tombstone = 1 << 62 // in the sequence: its message, in this file or an earlier one, is deleted
)

var le = binary.LittleEndian

// record is a message, a skipped sequence or a tombstone.
type record struct {
	seq                   uint64 // with flags
	time                  int64
	subject, header, body []byte
	checksum              []byte // set by decode
}

func (r *record) isMessage() bool  { return r.seq&(skipped|tombstone) == 0 }
func (r *record) sequence() uint64 { return r.seq &^ (skipped | tombstone) }
func (r *record) size() uint64     { return recordSize(len(r.subject), len(r.header), len(r.body)) }

// recordSize returns the stored size of a message, given the lengths of its parts.
func recordSize(subject, header, body int) uint64 {
	size := minRecord + subject + body
	if header > 0 {
		size += 4 + header
	}
	return uint64(size)
}

func recordOf(m *entry.Entry) record {
	return record{seq: uint64(m.Offset), time: m.Time, subject: m.Subject, header: m.Header, body: m.Body}
}

// newHash returns the server's checksum function for a key.
func newHash(key string) *highwayhash.Digest64 {
	sum := sha256.Sum256([]byte(key))
	hash, _ := highwayhash.NewDigest64(sum[:]) // fails only for another key length
	return hash
}

// codec encodes and decodes the records of one block, whose checksums depend on its stream and number.
type codec struct {
	hash    *highwayhash.Digest64
	scratch *[checksumSize]byte // a local variable would be allocated for each record
}

func codecOf(stream string, number uint32) codec {
	return codec{newHash(fmt.Sprintf("%s-%d", stream, number)), new([checksumSize]byte)}
}

func (c codec) sum(dst, start []byte, r *record) []byte {
	c.hash.Reset()
	for _, part := range [][]byte{start[4:20], r.subject, r.header, r.body} {
		c.hash.Write(part)
	}
	return c.hash.Sum(dst)
}

func (c codec) encode(records []record) (out []byte) {
	for i := range records {
		r, start := &records[i], len(out)
		length := uint32(r.size())
		if len(r.header) > 0 {
			length |= hasHeader
		}
		out = le.AppendUint64(le.AppendUint64(le.AppendUint32(out, length), r.seq), uint64(r.time))
		out = append(le.AppendUint16(out, uint16(len(r.subject))), r.subject...)
		if len(r.header) > 0 {
			out = append(le.AppendUint32(out, uint32(len(r.header))), r.header...)
		}
		out = append(out, r.body...)
		out = c.sum(out, out[start:], r)
	}
	return out
}

// blockFile is the readable content of a block file. Positions refer to the decompressed content.
type blockFile struct {
	records []record // those with a valid checksum
	gaps    []span   // the unreadable bytes before or between the records
	end     int      // the position after the last record

	// The bytes after the last record are either torn or corrupt. An interrupted write leaves the beginning of a record.
	torn        bool
	corruptTail bool
}

// span is a range of bytes.
type span struct{ start, end int }

func (f *blockFile) corrupt() bool { return len(f.gaps) > 0 || f.corruptTail }
func (f *blockFile) intact() bool  { return !f.corrupt() && !f.torn }

// last returns the highest sequence of any record, or 0.
func (f *blockFile) last() (seq uint64) {
	for i := range f.records {
		seq = max(seq, f.records[i].sequence())
	}
	return seq
}

// decode returns the records of a file, which alias data unless it is compressed. The server stops at the first invalid record,
// but decode searches for the next valid one.
func (c codec) decode(data []byte) (f blockFile) {
	data, f.corruptTail = decompress(data)
	var last uint64 // the highest sequence of a message
	for at := 0; at+minRecord <= len(data); {
		if at > f.end && !isPlausible(data[at:], last) {
			at++
			continue
		}
		r, length := c.recordAt(data[at:])
		if length == 0 {
			at++
			continue
		}
		if at > f.end {
			f.gaps = append(f.gaps, span{f.end, at})
		}
		if r.isMessage() {
			last = max(last, r.seq)
		}
		f.records = append(f.records, r)
		at += length
		f.end = at
	}
	switch rest := data[f.end:]; {
	case len(rest) == 0:
	case len(rest) < minRecord, lengthOf(rest) > len(rest) && isPlausible(rest, last):
		f.torn = true
	default:
		f.corruptTail = true
	}
	return f
}

func lengthOf(record []byte) int { return int(le.Uint32(record) &^ hasHeader) }

// isPlausible reports whether data may begin with a record that follows the message last. It rejects nearly all other bytes, so that
// few checksums are computed in a search.
func isPlausible(data []byte, last uint64) bool {
	const (
		maxLength = 64 << 20 // the server's limit for max_payload
		maxSkip   = 1 << 48
	)
	r := record{seq: le.Uint64(data[4:])}
	if length := lengthOf(data); length < minRecord || length > maxLength {
		return false
	}
	if r.isMessage() && r.seq <= last {
		return false
	}
	return r.sequence() <= last+maxSkip
}

// recordAt returns the record with which data begins, and its length. The length is 0 unless the record is valid.
func (c codec) recordAt(data []byte) (record, int) {
	length := lengthOf(data)
	if length < minRecord || length > len(data) {
		return record{}, 0
	}
	r, ok := splitRecord(data[:length])
	if !ok || !bytes.Equal(c.sum(c.scratch[:0], data, &r), r.checksum) {
		return record{}, 0
	}
	return r, length
}

func splitRecord(data []byte) (r record, ok bool) {
	end := len(data) - checksumSize
	r = record{seq: le.Uint64(data[4:]), time: int64(le.Uint64(data[12:])), checksum: data[end:]}
	rest, n := data[recordStart:end], uint64(le.Uint16(data[20:]))
	if n > uint64(len(rest)) {
		return r, false
	}
	r.subject, rest = rest[:n], rest[n:]
	if le.Uint32(data)&hasHeader != 0 {
		if len(rest) < 4 || uint64(le.Uint32(rest)) > uint64(len(rest)-4) {
			return r, false
		}
		n = 4 + uint64(le.Uint32(rest))
		r.header, rest = rest[4:n], rest[n:]
	}
	r.body = rest
	return r, true
}

const compressedStart = "cmp\x01"

// decompress returns the content of a file, as far as it can be decompressed.
func decompress(data []byte) (content []byte, failed bool) {
	if !bytes.HasPrefix(data, []byte(compressedStart)) {
		return data, false
	}
	var info server.CompressionInfo
	start, err := info.UnmarshalMetadata(data)
	end := len(data) - checksumSize
	if err != nil || start == 0 || start > end {
		return nil, true
	}
	out := bytes.NewBuffer(make([]byte, 0, min(info.OriginalSize, 16<<20)+bytes.MinRead))
	if _, err := out.ReadFrom(s2.NewReader(bytes.NewReader(data[start:end]))); err != nil {
		return out.Bytes(), true
	}
	return append(out.Bytes(), data[end:]...), false
}

// EncodeMessages encodes stored messages with checksums, for DecodeMessages.
func EncodeMessages(messages []entry.Entry) []byte {
	records := make([]record, len(messages))
	for i := range messages {
		records[i] = recordOf(&messages[i])
	}
	return codecOf("", 0).encode(records)
}

// DecodeMessages decodes the result of EncodeMessages. The messages alias data.
func DecodeMessages(data []byte) (messages []entry.Entry, err error) {
	f := codecOf("", 0).decode(data)
	if !f.intact() {
		return nil, errors.New("the messages are corrupt or incomplete")
	}
	for _, r := range f.records {
		messages = append(messages, entry.Entry{Offset: geo.Offset(r.seq), Time: r.time, Subject: r.subject, Header: r.header, Body: r.body})
	}
	return messages, nil
}

// Files is the directory of a stream. Its methods must not be called while a server has the stream open.
type Files string

func (f Files) stream() string { return filepath.Base(string(f)) }
func (f Files) msgs() string   { return filepath.Join(string(f), "msgs") }

func blockPath(dir string, number uint32) string {
	return filepath.Join(dir, strconv.FormatUint(uint64(number), 10)+".blk")
}

// Blocks returns the numbers of the block files in ascending order.
func (f Files) Blocks() ([]uint32, error) { return blocksIn(f.msgs()) }

func blocksIn(dir string) ([]uint32, error) { return numberedFiles(dir, ".blk") }

func numberedFiles(dir, suffix string) (numbers []uint32, err error) {
	files, err := os.ReadDir(dir)
	for _, file := range files {
		name, ok := strings.CutSuffix(file.Name(), suffix)
		if number, err := strconv.ParseUint(name, 10, 32); ok && err == nil {
			numbers = append(numbers, uint32(number))
		}
	}
	slices.Sort(numbers)
	return numbers, err
}

// Stat describes a block file.
func (f Files) Stat(number uint32) (fs.FileInfo, error) {
	return os.Stat(blockPath(f.msgs(), number))
}

// read decodes the file of a block in dir.
func (f Files) read(dir string, number uint32) (blockFile, error) {
	data, err := readFile(blockPath(dir, number))
	return codecOf(f.stream(), number).decode(data), err
}

// readFile is like os.ReadFile, but returns zeros for the sectors that the disk cannot read.
func readFile(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if !errors.Is(err, syscall.EIO) {
		return data, err
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	return readSectors(file, int(info.Size()))
}

// readSectors reads one sector at a time. If many fail, the disk as a whole is failing or was disconnected, and it returns the error.
func readSectors(file io.ReaderAt, size int) ([]byte, error) {
	const (
		sectorSize    = 4 << 10
		maxBadSectors = 16
	)
	data := make([]byte, size)
	bad := 0
	for at := 0; at < size; at += sectorSize {
		sector := data[at:min(at+sectorSize, size)]
		_, err := file.ReadAt(sector, int64(at))
		if err == nil {
			continue
		}
		bad++
		if !errors.Is(err, syscall.EIO) || bad > maxBadSectors || bad*sectorSize >= size {
			return nil, err
		}
		clear(sector)
	}
	return data, nil
}

// Path returns the path of a block file.
func (f Files) Path(number uint32) string { return blockPath(f.msgs(), number) }

// Compressed reports whether a block file is compressed.
func (f Files) Compressed(number uint32) bool {
	start, _ := readStart(blockPath(f.msgs(), number), len(compressedStart))
	return string(start) == compressedStart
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
