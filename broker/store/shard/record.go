package shard

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/klauspost/compress/s2"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/varint"
)

// A batch is the data of one entry of the WAL. Its first byte is the format, and says whether the records are compressed.
//
//	batch   format:1  record...
//	record  kind:1  part:uvarint  size:4  payload
//
// A run is a sequence of entries. Each field is relative to the previous entry, and the first offset to previous. Subject, header and body
// follow their lengths. That of a header is 0 for none, and otherwise one more than its size.
//
//	run     previous:uvarint  entry...
//	entry   offset:uvarint  time:varint  kept-time:varint  subject  header  body
const (
	formatPlain = 1
	formatS2    = 2

	// A batch is compressed if its size is between these. The second limits what a decoder allocates.
	minCompressed = 4 << 10
	maxDecoded    = 16 << 20
)

// kind is the type of a record. Its comment describes the payload.
type kind byte

const (
	kindCreate         kind = iota + 1 // a definition, as JSON
	kindConfigure                      // a Config, as JSON
	kindRemove                         // nothing
	kindAppend                         // a run, whose previous is the part's last offset
	kindSkip                           // the part's last offset, and the new one
	kindBeginEpoch                     // nothing
	kindDelete                         // ranges
	kindTrim                           // the new first offset
	kindRestore                        // a run
	kindSetMetadata                    // a map, as JSON; an empty value removes its key
	kindCursorSnapshot                 // opaque bytes, which replace the earlier ones
	kindCursorChanges                  // opaque bytes
	kindForgetIDs                      // the last offset whose message ID is forgotten
	kindUnclean                        // nothing; with the part number 0 it applies to all parts
	kindSetMove                        // a moveState, as JSON
	kindImport                         // the part's last offset, and an export of a commitlog.Log
	kindImportIDs                      // a run of the entries that stand for message IDs
	kindSetCreated                     // a time, as JSON
)

// encoder builds the records of a batch.
type encoder struct {
	data []byte
	// payload is where the payload of the last record begins.
	payload int
	// offset and time are those of the last entry of the run in that record.
	offset geo.Offset
	time   int64
}

func (e *encoder) reset() {
	*e = encoder{data: append(e.data[:0], formatPlain)}
}

// add adds a record.
func (e *encoder) add(k kind, part uint64, payload []byte) {
	e.data = append(e.data, byte(k))
	e.data = binary.AppendUvarint(e.data, part)
	e.data = binary.LittleEndian.AppendUint32(e.data, uint32(len(payload)))
	e.payload = len(e.data)
	e.data = append(e.data, payload...)
}

// beginRun adds a record to which addEntry adds.
func (e *encoder) beginRun(k kind, part uint64, previous geo.Offset) {
	var buffer [binary.MaxVarintLen64]byte
	e.add(k, part, appendOffsets(buffer[:0], previous))
	e.offset = previous
	e.time = 0
}

func (e *encoder) addEntry(m *entry.Entry) {
	headerLength := 0
	if m.Header != nil {
		headerLength = len(m.Header) + 1
	}
	b := binary.AppendUvarint(e.data, uint64(m.Offset-e.offset))
	b = binary.AppendVarint(b, m.Time-e.time)
	b = binary.AppendVarint(b, m.Kept-m.Time)
	b = varint.AppendBytes(b, m.Subject)
	b = binary.AppendUvarint(b, uint64(headerLength))
	b = append(b, m.Header...)
	b = varint.AppendBytes(b, m.Body)
	binary.LittleEndian.PutUint32(b[e.payload-4:], uint32(len(b)-e.payload))
	e.data = b
	e.offset = m.Offset
	e.time = m.Time
}

// compress returns a plain batch in its smaller form, in new memory.
func compress(plain []byte, scratch *[]byte) []byte {
	if len(plain) < minCompressed || len(plain) > maxDecoded {
		return slices.Clone(plain)
	}
	//lint:ignore SA1019 links already use S2, and MinLZ would be another dependency
	*scratch = s2.Encode((*scratch)[:cap(*scratch)], plain[1:])
	return slices.Concat([]byte{formatS2}, *scratch)
}

// recordsOf returns the records of a batch. They alias the batch or scratch.
func recordsOf(batch []byte, scratch *[]byte) ([]byte, error) {
	if batch[0] == formatPlain {
		return batch[1:], nil
	}
	if batch[0] != formatS2 {
		return nil, fmt.Errorf("%w: unknown format %d", errBatch, batch[0])
	}
	size, err := s2.DecodedLen(batch[1:])
	if err != nil || size > maxDecoded {
		return nil, fmt.Errorf("%w: invalid size", errBatch)
	}
	records, err := s2.Decode((*scratch)[:cap(*scratch)], batch[1:])
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errBatch, err)
	}
	*scratch = records
	return records, nil
}

func appendOffsets(b []byte, offsets ...geo.Offset) []byte {
	for _, offset := range offsets {
		b = binary.AppendUvarint(b, uint64(offset))
	}
	return b
}

// readOffset reads an offset as its distance from base.
func readOffset(r *varint.Reader, base geo.Offset) geo.Offset {
	offset := r.Offset(base)
	r.Require(offset <= MaxOffset)
	return offset
}

func readRecord(r *varint.Reader) (k kind, part uint64, payload []byte) {
	k = kind(r.UpTo(math.MaxInt8))
	part = r.Uint()
	size := r.Next(4)
	if r.Failed() {
		return 0, 0, nil
	}
	return k, part, r.Next(int(binary.LittleEndian.Uint32(size)))
}

// readRun appends the entries of a run to entries. They alias the data.
func readRun(r *varint.Reader, entries []entry.Entry) (previous geo.Offset, _ []entry.Entry) {
	previous = readOffset(r, 0)
	e := entry.Entry{Offset: previous}
	for r.Len() > 0 {
		offset := readOffset(r, e.Offset)
		r.Require(offset > e.Offset)
		e.Offset = offset
		e.Time += r.Int()
		e.Kept = e.Time + r.Int()
		e.Subject = r.Bytes()
		e.Header = nil
		if length := int(r.UpTo(MaxEntrySize)); length > 0 {
			e.Header = r.Next(length - 1)
		}
		e.Body = r.Bytes()
		r.Require(e.Size() <= MaxEntrySize)
		entries = append(entries, e)
	}
	return previous, entries
}
