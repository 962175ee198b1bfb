package mirror

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/zstd"

	"geomq/mirror/internal/shapes"
)

// A link that is catching up sends full frames back to back, and they repeat each other's content. They therefore form
// one zstd stream, which is flushed at the end of each frame and between its numbers and its texts. Each part then gets
// its own entropy codes, which saves more than a byte per event.
//
// A link that has caught up sends frames of a few entries, which hardly compress alone. They form a live stream: the same
// format with a small window, and with encoders from a separate pool. A standalone frame or a StreamEnd ends any stream,
// so an idle link holds no window on either side.

// These codecs request a stream from a Packer. A sink that offers Zstd prefers zstdLive, which permits all three.
const (
	zstdStream Codec = 3 // a fast stream
	zstdStrong Codec = 6 // strong compression where it pays (see compressionTuner)
	zstdLive   Codec = 9 // a live stream
)

// The frames of a stream use these codecs, and a standalone frame uses Zstd. A stream is in the encoding of package shapes,
// and each part is prefixed with its length after zstd decompression (uvarint). The numbers 4 and 7 must not be reused.
const (
	shapesFirst Codec = 8 // begins a stream
	zstdNext    Codec = 5 // continues the previous frame's stream
)

// streamed reports whether a frame with codec c is part of a stream.
func (c Codec) streamed() bool { return c == shapesFirst || c == zstdNext }

// opensStream reports whether c requests a stream from a Packer.
func (c Codec) opensStream() bool { return c == zstdLive || c == zstdStream || c == zstdStrong }

const (
	// These are the zstd window sizes in bytes.
	liveWindow   = 128 << 10
	fastWindow   = 1 << 20
	strongWindow = 2 << 20
	// maxStreamed is the largest uncompressed payload of a frame in a stream. Larger frames compress well enough alone.
	maxStreamed = maxFrame + 64<<10
	// minSplit is the size in bytes from which a frame's texts repay the cost of their own entropy codes.
	minSplit = 4 << 10
	// These limit the concurrent streams of a process. A live stream uses about 1 MiB, a fast one 4 MiB and a strong one 9 MiB.
	// Further links send standalone frames.
	maxLive   = 32
	maxFast   = 16
	maxStrong = 8
)

// offered returns the codec names that a sink with the given preferences can decompress.
func offered(codecs []string) []string {
	at := slices.Index(codecs, Zstd.String())
	if at < 0 {
		return codecs
	}
	return slices.Insert(slices.Clone(codecs), at, zstdLive.String())
}

// encoderPool is a bounded pool of stream encoders with the same settings.
type encoderPool struct {
	idle  sync.Pool
	busy  atomic.Int32
	limit int32
}

var (
	liveEncoders   = newEncoderPool(zstd.SpeedFastest, liveWindow, maxLive)
	fastEncoders   = newEncoderPool(zstd.SpeedFastest, fastWindow, maxFast)
	strongEncoders = newEncoderPool(zstd.SpeedBetterCompression, strongWindow, maxStrong)
)

func newEncoderPool(level zstd.EncoderLevel, window int, limit int32) *encoderPool {
	return &encoderPool{limit: limit, idle: sync.Pool{New: func() any {
		e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(level), zstd.WithEncoderCRC(false),
			zstd.WithWindowSize(window), zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(window == liveWindow))
		if err != nil {
			panic(err) // constant options
		}
		return e
	}}}
}

// take returns nil if the pool's limit is reached.
func (e *encoderPool) take() *zstd.Encoder {
	if e.busy.Add(1) > e.limit {
		e.busy.Add(-1)
		return nil
	}
	return e.idle.Get().(*zstd.Encoder)
}

func (e *encoderPool) put(encoder *zstd.Encoder) {
	encoder.Reset(nil)
	e.idle.Put(encoder)
	e.busy.Add(-1)
}

func newStreamDecoder() *zstd.Decoder {
	d, err := zstd.NewReader(nil, zstd.WithDecoderMaxWindow(strongWindow), zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
	if err != nil {
		panic(err) // constant options
	}
	return d
}

// packStream compresses the frames of successive streams. The zero value is ready for use. Call end, or its encoder is
// never returned to the pool.
type packStream struct {
	codec    Codec        // as requested: zstdLive, zstdStream or zstdStrong
	from     *encoderPool // the pool that encoder came from
	encoder  *zstd.Encoder
	splitter shapes.Splitter
	out      bytes.Buffer
}

// open continues the stream, or starts a new one if the requested codec has changed. ok is false if no stream is open
// and no encoder is available.
func (s *packStream) open(requested Codec) (first, ok bool) {
	if requested != s.codec {
		s.end()
	}
	if s.encoder != nil {
		return false, true
	}
	return true, s.begin(requested)
}

// next returns head unchanged, followed by the numbers and texts buffers compressed as the next part of the open stream. The result
// is valid until the next call.
func (s *packStream) next(head, numbers, texts []byte) []byte {
	s.out.Reset()
	s.out.Write(head)
	s.write(numbers, len(texts) >= minSplit)
	s.write(texts, true)
	return s.out.Bytes()
}

func (s *packStream) write(raw []byte, flush bool) {
	_, err := s.encoder.Write(raw)
	if err == nil && flush {
		err = s.encoder.Flush()
	}
	if err != nil {
		panic(err) // writes to a bytes.Buffer cannot fail
	}
}

// live reports whether a live stream is open.
func (s *packStream) live() bool { return s.encoder != nil && s.codec == zstdLive }

// begin falls back to a fast encoder if no strong one is available.
func (s *packStream) begin(requested Codec) bool {
	s.codec = requested
	switch requested {
	case zstdLive:
		s.from, s.encoder = liveEncoders, liveEncoders.take()
	case zstdStrong:
		s.from, s.encoder = strongEncoders, strongEncoders.take()
	}
	if s.encoder == nil && requested != zstdLive {
		s.from, s.encoder = fastEncoders, fastEncoders.take()
	}
	if s.encoder == nil {
		return false
	}
	s.encoder.Reset(&s.out)
	return true
}

// end closes the stream and releases its window.
func (s *packStream) end() {
	if s.encoder != nil {
		s.from.put(s.encoder)
		*s = packStream{}
	}
}

// unpackStream reverses packStream. The zero value is ready for use.
type unpackStream struct {
	decoder *zstd.Decoder
	in      bytes.Reader
	shaped  []byte // scratch
}

// errStream indicates that a frame continues a stream that was never started, or has trailing data.
var errStream = errors.New("not the stream's next part")

// next decompresses a part of the stream into dst[:0]. raw is its length. An error ends the stream.
func (s *unpackStream) next(codec Codec, dst, packed []byte, raw int) ([]byte, error) {
	dst, err := s.decompress(codec, dst, packed, raw)
	if err != nil {
		s.end()
		return nil, fmt.Errorf("%w: %s: %w", ErrFrame, codec, err)
	}
	return dst, nil
}

func (s *unpackStream) decompress(codec Codec, dst, packed []byte, raw int) ([]byte, error) {
	if raw > maxStreamed {
		return nil, fmt.Errorf("%d bytes, at most %d are allowed", raw, maxStreamed)
	}
	if s.decoder == nil && codec == zstdNext {
		return nil, errStream
	}
	if codec != zstdNext {
		s.end() // a reused decoder would keep the window of catching up for as long as the live stream lasts
		s.decoder = newStreamDecoder()
		if err := s.decoder.Reset(onlyReader{&s.in}); err != nil {
			return nil, err
		}
	}
	length, packed, ok := uvarint(packed)
	if !ok || length > uint64(shapes.MaxLen(raw)) {
		return nil, errLength
	}
	var err error
	if s.shaped, err = s.read(s.shaped, packed, int(length)); err != nil {
		return nil, err
	}
	return shapes.Join(dst, s.shaped, raw)
}

// read decompresses packed.
func (s *unpackStream) read(dst, packed []byte, raw int) ([]byte, error) {
	s.in.Reset(packed)
	if cap(dst) < raw {
		dst = make([]byte, raw)
	}
	if _, err := io.ReadFull(s.decoder, dst[:raw]); err != nil {
		return nil, err
	}
	if s.in.Len() > 0 {
		return nil, errStream
	}
	return dst[:raw], nil
}

// end closes the stream and releases its window.
func (s *unpackStream) end() {
	if s.decoder != nil {
		s.decoder.Close()
		*s = unpackStream{}
	}
}

// onlyReader hides the other methods of a bytes.Reader, with which the decoder would consume all input at once.
type onlyReader struct{ io.Reader }
