package chunk

import (
	"encoding/binary"
	"hash/crc32"
)

// An encoded chunk is a header and a content, which format.go describes. Integers in the header are little-endian.
//
//	+-----------+-------------+----------+---------------+--------------+---------+
//	| magic (3) | version (1) | size (4) | hdr. CRC (4)  | checksum (4) | content |
//	+-----------+-------------+----------+---------------+--------------+---------+
//
// The size includes the header. The header CRC is the CRC-32C of the Location and the first eight bytes, so that a scan rejects a
// false header before it reads what that claims. The checksum continues this CRC over the content, and so covers every byte.
const (
	// Magic begins every chunk. Its last byte is the version of the format.
	Magic = "\xc7GQ\x01"
	// HeaderBytes is the size of the header.
	HeaderBytes = 16

	sizeAt, headerCRCAt, checksumAt = 4, 8, 12
	maxEncodedBytes                 = MaxEntryBytes + 1<<20
)

var (
	le         = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// Location is where a chunk is stored. A segment's ID is random, so neither the stale bytes of another file nor a message's body
// can pass as a chunk.
type Location struct {
	Segment  uint64
	Position int64
}

// Seal sets the checksums of an encoded chunk for a location.
func Seal(encoded []byte, at Location) {
	crc := headerCRC(encoded, at)
	le.PutUint32(encoded[headerCRCAt:], crc)
	le.PutUint32(encoded[checksumAt:], crc32.Update(crc, castagnoli, encoded[HeaderBytes:]))
}

// Size returns the size of the chunk with which b begins. It verifies only the header.
func Size(b []byte, at Location) (int, error) {
	if len(b) < HeaderBytes || string(b[:sizeAt]) != Magic || le.Uint32(b[headerCRCAt:]) != headerCRC(b, at) {
		return 0, ErrCorrupt
	}
	size := le.Uint32(b[sizeAt:])
	if size < HeaderBytes || size > maxEncodedBytes {
		return 0, ErrCorrupt
	}
	return int(size), nil
}

// Verify checks every byte of a chunk against its checksum.
func Verify(encoded []byte, at Location) error {
	size, err := Size(encoded, at)
	if err != nil || size != len(encoded) {
		return ErrCorrupt
	}
	crc := le.Uint32(encoded[headerCRCAt:])
	if le.Uint32(encoded[checksumAt:]) != crc32.Update(crc, castagnoli, encoded[HeaderBytes:]) {
		return ErrCorrupt
	}
	return nil
}

func headerCRC(header []byte, at Location) uint32 {
	input := make([]byte, 0, 24)
	input = le.AppendUint64(input, at.Segment)
	input = le.AppendUint64(input, uint64(at.Position))
	input = append(input, header[:headerCRCAt]...)
	return crc32.Checksum(input, castagnoli)
}
