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

	"github.com/klauspost/compress/s2"
	"github.com/minio/highwayhash"
	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// A stream's messages are in the files msgs/N.blk. Each is a sequence of records, with little-endian integers:
//
//	length:4 sequence:8 time:8 subject length:2 subject [header length:4 header] body checksum:8
//
// A compressed file has the prefix "cmp", and an S2 stream of everything but the last checksum, which follows it.
const (
	recordStart  = 22
	checksumSize = 8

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
type codec struct{ hash *highwayhash.Digest64 }

func codecOf(stream string, number uint32) codec {
	return codec{newHash(fmt.Sprintf("%s-%d", stream, number))}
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

// blockFile is the readable content of a block file.
type blockFile struct {
	records []record // those with a valid checksum
	corrupt bool     // a record has an invalid checksum, or decompression failed
	torn    int      // bytes at the end that do not form a record
}

func (f *blockFile) intact() bool { return !f.corrupt && f.torn == 0 }

// decode returns the records of a file, which alias data unless it is compressed.
func (c codec) decode(data []byte) (f blockFile) {
	var sum [checksumSize]byte
	for data, f.corrupt = decompress(data); len(data) >= recordStart+checksumSize; {
		length := int(le.Uint32(data) &^ hasHeader)
		if length < recordStart+checksumSize || length > len(data) {
			break
		}
		if r, ok := splitRecord(data[:length]); ok && bytes.Equal(c.sum(sum[:0], data, &r), r.checksum) {
			f.records = append(f.records, r)
		} else {
			f.corrupt = true
		}
		data = data[length:]
	}
	f.torn = len(data)
	return f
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

func (d Files) stream() string { return filepath.Base(string(d)) }
func (d Files) msgs() string   { return filepath.Join(string(d), "msgs") }

func blockPath(dir string, number uint32) string {
	return filepath.Join(dir, strconv.FormatUint(uint64(number), 10)+".blk")
}

// Blocks returns the numbers of the block files in ascending order.
func (d Files) Blocks() ([]uint32, error) { return blocksIn(d.msgs()) }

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
func (d Files) Stat(number uint32) (fs.FileInfo, error) { return os.Stat(blockPath(d.msgs(), number)) }

// read decodes the file of a block in dir.
func (d Files) read(dir string, number uint32) (blockFile, error) {
	data, err := os.ReadFile(blockPath(dir, number))
	return codecOf(d.stream(), number).decode(data), err
}

// Compressed reports whether a block file is compressed.
func (d Files) Compressed(number uint32) bool {
	start, _ := readStart(blockPath(d.msgs(), number), len(compressedStart))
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

// Salvage replaces a corrupt compressed block file with its readable records, and reports whether it did.
// With such a file the server does not load the stream, or retries reading it for minutes. The original stays in the
// directory "damaged" until Store.DropSalvaged.
func (d Files) Salvage(number uint32) (bool, error) {
	if !d.Compressed(number) {
		return false, nil
	}
	path := blockPath(d.msgs(), number)
	data, err := os.ReadFile(path)
	if err != nil {
		return false, err
	}
	c := codecOf(d.stream(), number)
	f := c.decode(data)
	if f.intact() {
		return false, nil
	}
	if err := os.MkdirAll(d.salvaged(), 0o700); err != nil {
		return false, err
	}
	if err := sys.ReplaceFileDurably(blockPath(d.salvaged(), number), data); err != nil {
		return false, err
	}
	return true, sys.ReplaceFileDurably(path, c.encode(f.records))
}

func (d Files) salvaged() string { return filepath.Join(string(d), "damaged") }

// FirstReadable returns the first offset that the server would find in the block files, or 0 if there is none.
func (d Files) FirstReadable() (geo.Offset, error) {
	numbers, err := d.Blocks()
	for _, number := range numbers {
		for _, limit := range []int{4 << 10, 64 << 20} { // usually the first record is small
			data, err := readStart(blockPath(d.msgs(), number), limit)
			if err != nil {
				return 0, err
			}
			f := codecOf(d.stream(), number).decode(data)
			content, _ := decompress(data)
			// The server truncates a file at its first invalid record.
			if len(f.records) == 0 || !bytes.HasPrefix(content, codecOf(d.stream(), number).encode(f.records[:1])) {
				continue
			}
			if at := slices.IndexFunc(f.records, func(r record) bool { return r.isMessage() }); at >= 0 {
				return geo.Offset(f.records[at].seq), nil
			}
		}
	}
	return 0, err
}
