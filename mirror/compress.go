package mirror

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// Codec identifies a compression algorithm for frames.
type Codec byte

// The codecs. Their numbers are part of the wire format.
const (
	None Codec = iota
	S2
	Zstd
)

var codecNames = [...]string{
	None: "none", S2: "s2", Zstd: "zstd",
	zstdStream: "zstd-stream", zstdStrong: "zstd-strong", zstdLive: "zstd-live", shapesFirst: "shapes-first", zstdNext: "zstd-next",
	storedChunk: "chunk",
}

// String returns the name used in the configuration and the handshake.
func (c Codec) String() string {
	if int(c) < len(codecNames) && codecNames[c] != "" {
		return codecNames[c]
	}
	return fmt.Sprintf("codec %d", byte(c))
}

// ParseCodec returns the codec with the given configuration or handshake name.
func ParseCodec(name string) (Codec, bool) {
	for _, c := range []Codec{None, S2, Zstd, zstdLive} {
		if c.String() == name {
			return c, true
		}
	}
	return None, false
}

// MaxRaw is the maximum uncompressed frame payload in bytes: the largest entry that any region allows (8 MiB) plus its
// envelope. No larger buffer is allocated for a frame, whatever its header claims.
const MaxRaw = 8<<20 + 256<<10

// All links of the process share one encoder and one decoder. Both are safe for concurrent EncodeAll and DecodeAll, and
// a pair per link would cost megabytes while idle. Measured on 39,244 real events in 256 KiB frames, the default level
// yields 79 bytes per event at 600,000 events/s, and the fastest level 82 bytes at 720,000 events/s.
var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedDefault), zstd.WithEncoderCRC(false), zstd.WithWindowSize(512<<10))
		if err != nil {
			panic(err) // constant options
		}
		return e
	})
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, err := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(MaxRaw), zstd.WithDecoderConcurrency(0), zstd.WithDecodeAllCapLimit(true))
		if err != nil {
			panic(err) // constant options
		}
		return d
	})
)

// compress appends raw to dst, compressed by c.
func (c Codec) compress(dst, raw []byte) []byte {
	switch c {
	case Zstd:
		return encoder().EncodeAll(raw, dst)
	case S2:
		at := len(dst)
		dst = slices.Grow(dst, s2.MaxEncodedLen(len(raw)))
		//lint:ignore SA1019 links have agreed on S2, which MinLZ isn't
		return dst[:at+len(s2.Encode(dst[at:cap(dst)], raw))]
	}
	return append(dst, raw...)
}

// decompress decompresses packed into dst[:0]. It rejects a result whose length is not raw before allocating memory for
// it. The error wraps ErrFrame.
func (c Codec) decompress(dst, packed []byte, raw int) ([]byte, error) {
	if raw < 0 || raw > MaxRaw {
		return nil, fmt.Errorf("%w: %d bytes, at most %d are allowed", ErrFrame, raw, MaxRaw)
	}
	var err error
	switch c {
	case None:
		if len(packed) == raw {
			dst = append(dst[:0], packed...)
		} else {
			err = errLength
		}
	case S2:
		dst, err = decompressS2(dst, packed, raw)
	case Zstd:
		dst, err = decompressZstd(dst, packed, raw)
	default:
		return nil, fmt.Errorf("%w: unknown %s", ErrFrame, c)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrFrame, c, err)
	}
	if len(dst) != raw {
		return nil, fmt.Errorf("%w: %d bytes decompress to %d, not %d", ErrFrame, len(packed), len(dst), raw)
	}
	return dst, nil
}

// errLength indicates that a payload's length differs from the one in its frame header.
var errLength = errors.New("length does not match the header")

// decompressZstd limits the decoder's output to raw bytes. Our encoder records the content size unless it is under 256,
// so a payload that contradicts its frame is rejected before allocation.
func decompressZstd(dst, packed []byte, raw int) ([]byte, error) {
	var header zstd.Header
	if err := header.Decode(packed); err != nil {
		return nil, err
	}
	if header.HasFCS && header.FrameContentSize != uint64(raw) {
		return nil, errLength
	}
	if !header.HasFCS && raw >= 256 {
		return nil, errLength
	}
	if cap(dst) < raw {
		dst = make([]byte, 0, raw)
	}
	out, err := decoder().DecodeAll(packed, dst[:0:raw])
	if err == nil && len(out) > raw {
		err = errLength
	}
	if err != nil { // partial output may exceed the limit
		return nil, err
	}
	return out, nil
}

func decompressS2(dst, packed []byte, raw int) ([]byte, error) {
	n, err := s2.DecodedLen(packed)
	if err != nil {
		return nil, err
	}
	if n != raw {
		return nil, errLength
	}
	if cap(dst) < raw {
		dst = make([]byte, raw)
	}
	return s2.Decode(dst[:raw], packed)
}
