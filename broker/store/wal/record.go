package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
)

// A file is a sequence of records, which zeros may follow. Integers are little-endian.
//
//	0      8            12         16     20      24       32        33     34
//	+------+------------+----------+------+-------+--------+---------+------+--------+------+------+
//	| salt | header CRC | body CRC | size | zeros | synced | version | kind | fields | data | 0xFF |
//	+------+------------+----------+------+-------+--------+---------+------+--------+------+------+
//	                    |<------------- under the header CRC -------------->|<-- body, of size --->|
//
//	salt     random, and the same in all files of a WAL. A scan resumes at the next salt after damage. No client knows it, so a
//	         message cannot pass as a record.
//	zeros    the number of the file's sectors that lie within the body, and hold only zeros
//	synced   the length of the file's prefix that was durable when the record was written
//	fields   8 bytes each, as listed with the kinds
//
// Both checksums are CRC-32C. That of the header is seeded with the member's ID, the salt, the file's number and the record's
// offset, so a record is valid only where it was written.
//
// A write that was not completed leaves zeros. To distinguish those from other damage, a record states its own sectors of zeros,
// and its first byte, the header's last byte and the body's last byte are never zero.
const (
	offsetHeaderCRC = 8
	offsetBodyCRC   = 12
	offsetSize      = 16
	offsetZeros     = 20
	offsetSynced    = 24
	offsetVersion   = 32
	offsetKind      = 33
	headerSize      = 34

	formatVersion = 1
	fieldSize     = 8
	trailer       = 0xFF
	maxDataSize   = 1 << 30
	sectorSize    = 512
)

type kind byte

const (
	kindStart     kind = 1 + iota // the previous file's size; the last entry's index and term; the hard state
	kindEntry                     // index, term, type, and the commit index when it was saved; followed by data
	kindHardState                 // term, vote, commit index
	kindMark                      // a file's number, its durable size, and its acknowledged size
)

var fieldCounts = [...]int{kindStart: 6, kindEntry: 4, kindHardState: 3, kindMark: 3}

var (
	errTorn    = errors.New("the record is incomplete")
	errCorrupt = errors.New("the record is corrupt")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type salt [offsetHeaderCRC]byte

// record is a decoded record. Of an invalid one, offset is set, and so are end and synced if its header is valid.
type record struct {
	offset, end int64
	synced      int64
	kind        kind
	payload     []byte // fields and data
}

func (r record) field(i int) uint64 { return binary.LittleEndian.Uint64(r.payload[i*fieldSize:]) }

func (r record) data() []byte { return r.payload[fieldCounts[r.kind]*fieldSize:] }

// codec binds records to one file.
type codec struct {
	salt salt
	seed uint32
}

func newCodec(id uint64, s salt, number uint64) codec {
	identity := binary.LittleEndian.AppendUint64(s[:], id)
	identity = binary.LittleEndian.AppendUint64(identity, number)
	return codec{salt: s, seed: crc32.Checksum(identity, castagnoli)}
}

func (c codec) headerCRC(header []byte, offset int64) uint32 {
	return crc32.Update(c.seed^uint32(offset), castagnoli, header[offsetBodyCRC:headerSize])
}

// encoder collects the records of one write.
type encoder struct {
	codec
	buffer []byte
	offset int64 // of the buffer in the file
	synced int64
}

func (e *encoder) add(k kind, data []byte, fields ...uint64) {
	start := len(e.buffer)
	e.buffer = slices.Grow(e.buffer, headerSize+8*len(fields)+len(data)+1) // at once, so that data is not copied again
	e.buffer = append(e.buffer, make([]byte, headerSize)...)
	for _, field := range fields {
		e.buffer = binary.LittleEndian.AppendUint64(e.buffer, field)
	}
	e.buffer = append(e.buffer, data...)
	e.buffer = append(e.buffer, trailer)

	offset := e.offset + int64(start)
	header := e.buffer[start:]
	body := header[headerSize:]
	copy(header, e.salt[:])
	binary.LittleEndian.PutUint32(header[offsetBodyCRC:], crc32.Checksum(body, castagnoli))
	binary.LittleEndian.PutUint32(header[offsetSize:], uint32(len(body)))
	binary.LittleEndian.PutUint32(header[offsetZeros:], countZeroSectors(body, offset+headerSize))
	binary.LittleEndian.PutUint64(header[offsetSynced:], uint64(e.synced))
	header[offsetVersion] = formatVersion
	header[offsetKind] = byte(k)
	binary.LittleEndian.PutUint32(header[offsetHeaderCRC:], e.headerCRC(header, offset))
}

// decode decodes the record at an offset of a file. It returns errTorn if an interrupted write explains why the record is invalid,
// and otherwise errCorrupt or ErrVersion.
func (c codec) decode(file []byte, offset int64) (record, error) {
	r := record{offset: offset}
	bodyOffset := offset + headerSize
	if bodyOffset > int64(len(file)) {
		return r, errTorn
	}
	header := file[offset:bodyOffset]
	if salt(header) != c.salt || binary.LittleEndian.Uint32(header[offsetHeaderCRC:]) != c.headerCRC(header, offset) {
		if isUnwritten(file, offset) || isUnwritten(file, bodyOffset-1) {
			return r, errTorn
		}
		return r, errCorrupt
	}
	if header[offsetVersion] != formatVersion {
		return r, ErrVersion
	}

	r.end = bodyOffset + int64(binary.LittleEndian.Uint32(header[offsetSize:]))
	r.synced = int64(binary.LittleEndian.Uint64(header[offsetSynced:]))
	if r.end > int64(len(file)) {
		return r, errTorn
	}
	body := file[bodyOffset:r.end]
	if binary.LittleEndian.Uint32(header[offsetBodyCRC:]) != crc32.Checksum(body, castagnoli) {
		zeros := binary.LittleEndian.Uint32(header[offsetZeros:])
		if isUnwritten(file, r.end-1) || countZeroSectors(body, bodyOffset) > zeros {
			return r, errTorn
		}
		return r, errCorrupt
	}

	k := kind(header[offsetKind])
	if k < kindStart || k > kindMark || len(body) <= fieldCounts[k]*fieldSize {
		return r, errCorrupt
	}
	r.kind = k
	r.payload = body[: len(body)-1 : len(body)-1]
	return r, nil
}

// decodeFirst decodes the first record of a file with the salt that this record has.
func decodeFirst(file []byte, id, number uint64, want kind) (record, salt, error) {
	var s salt
	copy(s[:], file)
	r, err := newCodec(id, s, number).decode(file, 0)
	if err == nil && r.kind != want {
		err = errCorrupt
	}
	return r, s, err
}

// scan is the result of decoding a whole file.
type scan struct {
	records []record // all that are valid, also after an invalid one
	invalid int64    // the offset of the first invalid record. The end of the file counts as a torn one.
	err     error    // why that record is invalid
	synced  int64    // the highest that any record states
}

func (c codec) scan(file []byte) scan {
	var s scan
	for offset := int64(0); ; {
		r, err := c.decode(file, offset)
		s.synced = max(s.synced, r.synced)
		if err == nil {
			s.records = append(s.records, r)
		} else if s.err == nil {
			s.invalid = offset
			s.err = err
		}

		offset = max(r.end, offset+1)
		if err == nil {
			continue
		}
		skipped := bytes.Index(file[min(offset, int64(len(file))):], c.salt[:])
		if skipped < 0 {
			return s
		}
		offset += int64(skipped)
	}
}

var zeroSector [sectorSize]byte

// isUnwritten reports whether a file has only zeros from offset to the end of that sector.
func isUnwritten(file []byte, offset int64) bool {
	end := min(offset-offset%sectorSize+sectorSize, int64(len(file)))
	return bytes.HasPrefix(zeroSector[:], file[offset:end])
}

// countZeroSectors counts the whole sectors of zeros in data, which is at an offset of its file.
func countZeroSectors(data []byte, offset int64) (count uint32) {
	first := int(-offset & (sectorSize - 1))
	for start := first; start+sectorSize <= len(data); start += sectorSize {
		if bytes.Equal(data[start:start+sectorSize], zeroSector[:]) {
			count++
		}
	}
	return count
}
