package blockfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/klauspost/compress/s2"
	"github.com/minio/highwayhash"
	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/geo/entry"
)

// A block file is a sequence of records, with little-endian integers:
//
//	length:4 sequence:8 time:8 subject length:2 subject [header length:4 header] body checksum:8
//
// A compressed file has the prefix "cmp", and an S2 stream of everything but the last checksum, which follows it.
const (
	recordStart  = 22
	ChecksumSize = 8
	MinRecord    = recordStart + ChecksumSize

	hasHeader     = 1 << 31 // in the length
	skippedFlag   = 1 << 63 // in the sequence: it has no message
	tombstoneFlag = 1 << 62 // in the sequence: its message, in this file or an earlier one, is deleted

	compressedStart = "cmp\x01"
)

var le = binary.LittleEndian

// Record is a message, a skipped sequence or a tombstone. One with the offset 0 is padding, with which geomq replaced corrupt bytes.
type Record struct {
	entry.Entry
	flags uint64
	// Unreadable counts the bytes between the previous record and this one.
	Unreadable int
	// end is the position after the record in Block.Data.
	end int
}

// IsMessage reports whether the record has a message.
func (r *Record) IsMessage() bool { return r.flags == 0 && r.Offset > 0 }

// IsTombstone reports whether the record deletes the message at its offset.
func (r *Record) IsTombstone() bool { return r.flags&tombstoneFlag != 0 }

// Block is the content of a block file.
type Block struct {
	hash *highwayhash.Digest64
	sum  [ChecksumSize]byte
	Data []byte // decompressed

	FileSize   int
	compressed bool
	// CorruptTail is set if the file ends with unreadable bytes. Torn is set instead if they are the beginning of a record.
	CorruptTail, Torn bool
}

// NewHash returns the server's checksum function for a key.
func NewHash(key string) *highwayhash.Digest64 {
	sum := sha256.Sum256([]byte(key))
	hash, _ := highwayhash.NewDigest64(sum[:]) // fails only for another key length
	return hash
}

// hashOf returns the checksum function of a block's records.
func (f Files) hashOf(number uint32) *highwayhash.Digest64 {
	return NewHash(fmt.Sprintf("%s-%d", f.stream(), number))
}

// Read reads a block file.
func (f Files) Read(number uint32) (*Block, error) { return f.ReadIn(f.msgs(), number) }

// ReadIn is like Read for a block file in another directory, such as the one that an interrupted purge has left.
func (f Files) ReadIn(msgs string, number uint32) (*Block, error) {
	data, err := ReadFile(filepath.Join(msgs, filepath.Base(f.Path(number))))
	if err != nil {
		return nil, err
	}
	b := &Block{hash: f.hashOf(number), FileSize: len(data)}
	b.compressed = bytes.HasPrefix(data, []byte(compressedStart))
	b.Data, b.CorruptTail = decompress(data)
	return b, nil
}

// Records yields the records that have a valid checksum. They alias the block. It sets CorruptTail and Torn when it reaches the end.
func (b *Block) Records(yield func(*Record) bool) {
	var last geo.Offset // of the last message
	var r Record
	end := 0 // of the last record
	for at := 0; at+MinRecord <= len(b.Data); {
		length := 0
		if at == end || isPlausible(b.Data[at:], last) {
			length = b.decode(b.Data[at:], &r)
		}
		if length == 0 {
			at++
			continue
		}
		r.Unreadable = at - end
		if r.IsMessage() {
			last = max(last, r.Offset)
		}
		at += length
		end = at
		r.end = end
		if !yield(&r) {
			return
		}
	}
	switch rest := b.Data[end:]; {
	case len(rest) == 0:
	case len(rest) < MinRecord, lengthOf(rest) > len(rest) && isPlausible(rest, last):
		b.Torn = true
	default:
		b.CorruptTail = true
	}
}

func lengthOf(record []byte) int { return int(le.Uint32(record) &^ hasHeader) }

// isPlausible reports whether data may begin with a record that follows the message last. It rejects nearly all other bytes, so that
// a search computes few checksums.
func isPlausible(data []byte, last geo.Offset) bool {
	const (
		maxLength = 64 << 20 // the server's limit for max_payload
		maxSkip   = 1 << 48
	)
	length := lengthOf(data)
	sequence := le.Uint64(data[4:])
	isLater := sequence > uint64(last) // flags make it so
	return length >= MinRecord && length <= maxLength && isLater && sequence&^(skippedFlag|tombstoneFlag) <= uint64(last)+maxSkip
}

// decode returns the length of the record with which data begins, or 0 if that is invalid.
func (b *Block) decode(data []byte, r *Record) int {
	length := lengthOf(data)
	if length < MinRecord || length > len(data) {
		return 0
	}
	sequence := le.Uint64(data[4:])
	r.flags = sequence & (skippedFlag | tombstoneFlag)
	r.Offset = geo.Offset(sequence &^ r.flags)
	r.Time = int64(le.Uint64(data[12:]))
	rest := data[recordStart : length-ChecksumSize]
	size := int(le.Uint16(data[20:]))
	if size > len(rest) {
		return 0
	}
	r.Subject, rest = rest[:size], rest[size:]
	r.Header = nil
	if le.Uint32(data)&hasHeader != 0 {
		if len(rest) < 4 || uint64(le.Uint32(rest)) > uint64(len(rest)-4) {
			return 0
		}
		size = 4 + int(le.Uint32(rest))
		if size > 4 {
			r.Header = rest[4:size]
		}
		rest = rest[size:]
	}
	r.Body = rest

	b.hash.Reset()
	for _, field := range [...][]byte{data[4:20], r.Subject, r.Header, r.Body} {
		b.hash.Write(field)
	}
	if !bytes.Equal(b.hash.Sum(b.sum[:0]), data[length-ChecksumSize:length]) {
		return 0
	}
	return length
}

// decompress returns the content of a file, as far as it can be decompressed.
func decompress(data []byte) (content []byte, failed bool) {
	if !bytes.HasPrefix(data, []byte(compressedStart)) {
		return data, false
	}
	var info server.CompressionInfo
	start, err := info.UnmarshalMetadata(data)
	end := len(data) - ChecksumSize
	if err != nil || start == 0 || start > end {
		return nil, true
	}
	out := bytes.NewBuffer(make([]byte, 0, min(info.OriginalSize, 16<<20)+bytes.MinRead))
	if _, err := out.ReadFrom(s2.NewReader(bytes.NewReader(data[start:end]))); err != nil {
		return out.Bytes(), true
	}
	return append(out.Bytes(), data[end:]...), false
}

// ReadFile is like os.ReadFile, but returns zeros for the pages that the disk cannot read. If there are many, the disk as a whole is
// failing or was disconnected, and it returns the error.
func ReadFile(path string) ([]byte, error) {
	const (
		pageSize    = 4 << 10
		maxBadPages = 16
	)
	data, err := os.ReadFile(path)
	if !errors.Is(err, syscall.EIO) {
		return data, err
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	data = make([]byte, size)
	bad := 0
	for at := 0; at < len(data); at += pageSize {
		page := data[at:min(at+pageSize, len(data))]
		_, err := file.ReadAt(page, int64(at))
		if err == nil {
			continue
		}
		bad++
		if !errors.Is(err, syscall.EIO) || bad > maxBadPages || bad*pageSize >= len(data) {
			return nil, err
		}
		clear(page)
	}
	return data, nil
}
