package chunk

import (
	"encoding/binary"
	"runtime"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"

	"geomq/geo/varint"
)

// Compression selects how Encode compresses headers and bodies.
type Compression int

const (
	// Raw is no compression.
	Raw Compression = iota
	// Zstd is the usual compression.
	Zstd
	// Fast uses S2, which takes a third of the CPU time of Zstd, unless that saves too little.
	Fast
)

// A section is a byte string that is compressed if its stored size is less than its size. It is then a zstd frame, or a block of S2
// if the stored size has the bit fastBit set.
//
//	+---------------+-----------------+--------------+
//	| size (varint) | stored size (4) | stored bytes |
//	+---------------+-----------------+--------------+
type section struct {
	size   int
	stored []byte
	fast   bool
}

const (
	fastBit = 1 << 31
	// minCompressedBytes is the size below which compression gains nothing.
	minCompressedBytes = 128
	// maxCodecs limits the encoders and the decoders of the process. Each has about a megabyte.
	maxCodecs = 8
	// decoderSlack lets the decoder use its fast copies up to the end of a buffer.
	decoderSlack = 16
)

var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false),
			zstd.WithWindowSize(512<<10), zstd.WithEncoderConcurrency(min(runtime.GOMAXPROCS(0), maxCodecs)))
		if err != nil {
			panic(err) // constant options
		}
		return e
	})
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, err := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(MaxEntryBytes), zstd.WithDecodeAllCapLimit(true),
			zstd.WithDecoderConcurrency(min(runtime.GOMAXPROCS(0), maxCodecs)))
		if err != nil {
			panic(err) // constant options
		}
		return d
	})
)

func appendSection(b, raw []byte, compression Compression) []byte {
	b = binary.AppendUvarint(b, uint64(len(raw)))
	b = le.AppendUint32(b, 0)
	start := len(b)
	if len(raw) < minCompressedBytes {
		compression = Raw
	}
	if compression == Fast {
		b = slices.Grow(b, s2.MaxEncodedLen(len(raw)))
		//lint:ignore SA1019 the WAL already uses S2, and MinLZ would be another dependency
		stored := len(s2.Encode(b[start:cap(b)], raw))
		if stored < len(raw)*3/4 { // otherwise zstd finds few matches too, and is fast
			le.PutUint32(b[start-4:], uint32(stored)|fastBit)
			return b[:start+stored]
		}
	}
	if compression != Raw {
		b = encoder().EncodeAll(raw, b)
	}
	if stored := len(b) - start; stored == 0 || stored >= len(raw) {
		b = append(b[:start], raw...)
	}
	le.PutUint32(b[start-4:], uint32(len(b)-start))
	return b
}

func readSection(r *varint.Reader) section {
	size := r.UpTo(MaxEntryBytes)
	field := r.Next(4)
	if r.Failed() {
		return section{}
	}
	stored := int64(le.Uint32(field) &^ fastBit)
	r.Require(stored <= size)
	return section{size: int(size), stored: r.Next(int(min(stored, size))), fast: le.Uint32(field)&fastBit != 0}
}

// IsFast reports whether a chunk that has been verified would become smaller if it were encoded with Zstd.
func IsFast(encoded []byte) bool {
	r := contentOf(encoded)
	ReadMeta(r)
	_, payload, _ := readSections(r)
	return payload.fast
}

// decompress returns the section's bytes, in the memory of spare if that is large enough. The result is not nil.
func (s section) decompress(spare []byte) ([]byte, error) {
	buffer := func() []byte { return slices.Grow(spare[:0], s.size+decoderSlack) }
	if len(s.stored) == s.size {
		return append(buffer(), s.stored...), nil
	}
	if s.fast {
		if size, err := s2.DecodedLen(s.stored); err != nil || size != s.size {
			return nil, ErrCorrupt
		}
		raw, err := s2.Decode(buffer(), s.stored)
		if err != nil {
			return nil, ErrCorrupt
		}
		return raw, nil
	}
	// The encoder states the size of a frame from 256 bytes on, so a false size is rejected before it is allocated.
	var header zstd.Header
	if header.Decode(s.stored) != nil || (s.size >= 256 && header.FrameContentSize != uint64(s.size)) {
		return nil, ErrCorrupt
	}
	raw, err := decoder().DecodeAll(s.stored, buffer())
	if err != nil || len(raw) != s.size {
		return nil, ErrCorrupt
	}
	return raw, nil
}
