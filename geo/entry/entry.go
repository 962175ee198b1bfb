package entry

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/entry/internal/multisha"
)

// ErrStored means that a message is not the escaped form of the entry at its offset, for example because it is
// corrupt. Readers stop and report the offset.
var ErrStored = errors.New("not a valid replica entry")

// Entry is a canonical entry. Its slices may alias a shared buffer, so call Clone to retain it after the call that
// delivered it.
type Entry struct {
	Offset geo.Offset
	// Time is when the origin stored the entry, in Unix nanoseconds.
	Time int64
	// Subject is the subject to which the producer published.
	Subject []byte
	// Header is the producer's header block, from "NATS/1.0" to the blank line, or nil if the message had none.
	Header []byte
	Body   []byte
	// Kept is when the holder from which the entry was read stored it, by that region's clock, or 0 if unknown. It is
	// specific to that copy and is not part of the digest.
	Kept int64
}

// Size returns the memory used by e, counting 64 bytes for the fixed fields.
func (e *Entry) Size() int { return 64 + len(e.Subject) + len(e.Header) + len(e.Body) }

// When returns e.Time as a time.Time.
func (e *Entry) When() time.Time { return time.Unix(0, e.Time) }

// Clone returns an Entry that shares no memory with e.
func (e *Entry) Clone() Entry {
	return Entry{
		Offset: e.Offset, Time: e.Time, Kept: e.Kept,
		Subject: bytes.Clone(e.Subject), Header: bytes.Clone(e.Header), Body: bytes.Clone(e.Body),
	}
}

// Digest identifies the content of an entry or a range of entries. It is the first 16 bytes of a SHA-256. The zero
// Digest represents a hole.
type Digest [16]byte

// Hasher computes digests. The zero value is ready to use. It reuses a buffer, and is not safe for concurrent use.
type Hasher struct{ scratch []byte }

// Entry returns the digest of e: SHA-256 over the offset, time, subject length and header length (each a 64-bit
// little-endian integer), followed by the subject, header and body. A nil header differs from an empty one.
func (h *Hasher) Entry(e *Entry) Digest {
	b := e.appendNumbers(h.scratch[:0])
	b = append(b, e.Subject...)
	b = append(b, e.Header...)
	b = append(b, e.Body...)
	h.scratch = b
	return truncate(sha256.Sum256(b))
}

// appendNumbers appends the four integers with which the input of e's digest starts.
func (e *Entry) appendNumbers(b []byte) []byte {
	headerLen := uint64(len(e.Header))
	if e.Header == nil {
		headerLen = ^uint64(0)
	}
	b = binary.LittleEndian.AppendUint64(b, uint64(e.Offset))
	b = binary.LittleEndian.AppendUint64(b, uint64(e.Time))
	b = binary.LittleEndian.AppendUint64(b, uint64(len(e.Subject)))
	return binary.LittleEndian.AppendUint64(b, headerLen)
}

// batchSize is how many bytes of entries AppendDigests hashes together. They should fit into the processor's cache.
const batchSize = 256 << 10

var batches = sync.Pool{New: func() any { return new(multisha.Batch) }}

// AppendDigests appends the digest of each entry to dst. The digests are those of Hasher.Entry, but most amd64 processors
// compute several at a time.
func AppendDigests(dst []Digest, entries []Entry) []Digest {
	batch := batches.Get().(*multisha.Batch)
	defer batches.Put(batch)
	var numbers [4 * 8]byte
	for i := range entries {
		e := &entries[i]
		batch.Add(e.appendNumbers(numbers[:0]), e.Subject, e.Header, e.Body)
		if batch.Size() < batchSize && i < len(entries)-1 {
			continue
		}
		for _, sum := range batch.Sums() {
			dst = append(dst, truncate(sum))
		}
	}
	return dst
}

// Combine returns the digest of consecutive offsets, given the digest of each (zero for a hole).
func Combine(digests []Digest) Digest {
	h := sha256.New()
	// The hash is faster with many blocks in one write.
	const perWrite = 128
	buffer := make([]byte, 0, perWrite*len(Digest{}))
	for some := range slices.Chunk(digests, perWrite) {
		buffer = buffer[:0]
		for i := range some {
			buffer = append(buffer, some[i][:]...)
		}
		h.Write(buffer)
	}
	var sum [sha256.Size]byte
	h.Sum(sum[:0])
	return truncate(sum)
}

func truncate(sum [sha256.Size]byte) Digest { return Digest(sum[:len(Digest{})]) }
