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

	"geomq/mirror/shapes"
)

// A link that is behind sends full frames one after the other, and what repeats
// within one repeats in the next. So they are one stream of zstd that is flushed
// at the end of each frame, and between its numbers and its texts: each of them gets
// codes that suit it, which saves more than a byte an event. docs/design/links.md has the figures.
// Every other frame ends the stream, so a link that keeps up, or rests, holds no
// window on either side.

// A sink that offers Zstd offers these, too, the last one first; a source chooses the first that it
// knows. Each allows what those before it do.
const (
	zstdStream Codec = 3 // quick streams
	zstdStrong Codec = 6 // strong ones, where they pay (effort.go)
	zstdShapes Codec = 7 // all of them written by shapes (package shapes)
)

// Frames are of these codecs, or of Zstd where none follows at once.
const (
	zstdFirst Codec = 4 // begins a stream
	zstdNext  Codec = 5 // goes on where the frame before ended
	// shapesFirst begins a stream that is written by shapes. In front of each of its parts stands how
	// long that is when zstd is undone (uvarint).
	shapesFirst Codec = 8
)

// streamed tells whether a frame of c is a part of a stream.
func (c Codec) streamed() bool { return c == zstdFirst || c == zstdNext || c == shapesFirst }

const (
	// quickWindow and strongWindow are how far back a stream looks, in bytes.
	quickWindow  = 1 << 20
	strongWindow = 2 << 20
	// maxStreamed is the longest payload of a frame in a stream before
	// compression. What is larger compresses well enough alone.
	maxStreamed = maxFrame + 64<<10
	// maxQuick and maxStrong are how many streams a process sends at once: each takes
	// 4 MiB, a strong one 9. Links beyond that send frames of their own.
	maxQuick  = 16
	maxStrong = 8
)

// offered are the names of the codecs that a sink which prefers codecs can undo.
func offered(codecs []string) []string {
	at := slices.Index(codecs, Zstd.String())
	if at < 0 {
		return codecs
	}
	return slices.Insert(slices.Clone(codecs), at, zstdShapes.String(), zstdStrong.String(), zstdStream.String())
}

// encoders are those of streams that are packed alike.
type encoders struct {
	idle sync.Pool
	busy atomic.Int32
	most int32
}

var (
	quickly  = newEncoders(zstd.SpeedFastest, quickWindow, maxQuick)
	unshaped = newEncoders(zstd.SpeedDefault, quickWindow, maxQuick) // quick ones for older sinks
	strongly = newEncoders(zstd.SpeedBetterCompression, strongWindow, maxStrong)
)

func newEncoders(level zstd.EncoderLevel, window int, most int32) *encoders {
	return &encoders{most: most, idle: sync.Pool{New: func() any {
		e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(level), zstd.WithEncoderCRC(false),
			zstd.WithWindowSize(window), zstd.WithEncoderConcurrency(1))
		if err != nil {
			panic(err) // constant options
		}
		return e
	}}}
}

// take returns nil where too many are busy.
func (e *encoders) take() *zstd.Encoder {
	if e.busy.Add(1) > e.most {
		e.busy.Add(-1)
		return nil
	}
	return e.idle.Get().(*zstd.Encoder)
}

func (e *encoders) give(encoder *zstd.Encoder) {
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

// packStream compresses the frames of one stream after the other. The zero
// packStream is ready; end it, or it counts as being sent for ever.
type packStream struct {
	codec    Codec     // that was asked for: zstdStream or zstdStrong
	from     *encoders // where encoder belongs
	encoder  *zstd.Encoder
	splitter shapes.Splitter
	out      bytes.Buffer
}

// open goes on with the stream, or begins a new one if asked is another codec than before. ok is
// false where there is no stream and none can begin now.
func (s *packStream) open(asked Codec, shaped bool) (first, ok bool) {
	if asked != s.codec {
		s.end()
	}
	if s.encoder != nil {
		return false, true
	}
	return true, s.begin(asked, shaped)
}

// next returns head as it is, and numbers and texts as the next part of the open stream. The result is
// valid until the next call.
func (s *packStream) next(head, numbers, texts []byte) []byte {
	s.out.Reset()
	s.out.Write(head)
	for _, raw := range [...][]byte{numbers, texts} {
		_, err := s.encoder.Write(raw)
		if err = errors.Join(err, s.encoder.Flush()); err != nil {
			panic(err) // a bytes.Buffer takes everything
		}
	}
	return s.out.Bytes()
}

// begin takes a quick encoder where no strong one is to be had.
func (s *packStream) begin(asked Codec, shaped bool) bool {
	s.codec = asked
	if asked == zstdStrong {
		s.from, s.encoder = strongly, strongly.take()
	}
	if s.encoder == nil {
		if s.from = quickly; !shaped {
			s.from = unshaped
		}
		s.encoder = s.from.take()
	}
	if s.encoder == nil {
		return false
	}
	s.encoder.Reset(&s.out)
	return true
}

// end gives the window back.
func (s *packStream) end() {
	if s.encoder != nil {
		s.from.give(s.encoder)
		*s = packStream{}
	}
}

// unpackStream undoes packStream. The zero unpackStream is ready.
type unpackStream struct {
	decoder *zstd.Decoder
	in      bytes.Reader
	shapes  bool   // the stream is written by shapes
	shaped  []byte // scratch
}

// errStream says that a frame continues a stream that did not begin, or goes on
// behind what it claims.
var errStream = errors.New("not the stream's next part")

// next expands a part of the stream into dst[:0]. raw is its length. After an
// error, the stream is lost.
func (s *unpackStream) next(codec Codec, dst, packed []byte, raw int) ([]byte, error) {
	dst, err := s.expand(codec, dst, packed, raw)
	if err != nil {
		s.end()
		return nil, fmt.Errorf("%w: %s: %w", ErrFrame, codec, err)
	}
	return dst, nil
}

func (s *unpackStream) expand(codec Codec, dst, packed []byte, raw int) ([]byte, error) {
	if raw > maxStreamed {
		return nil, fmt.Errorf("%d bytes, at most %d are allowed", raw, maxStreamed)
	}
	if s.decoder == nil && codec == zstdNext {
		return nil, errStream
	}
	if codec != zstdNext {
		if s.shapes = codec == shapesFirst; s.decoder == nil {
			s.decoder = newStreamDecoder()
		}
		if err := s.decoder.Reset(onlyReader{&s.in}); err != nil {
			return nil, err
		}
	}
	if !s.shapes {
		return s.read(dst, packed, raw)
	}
	length, packed, ok := uvarint(packed)
	if !ok || length > uint64(shapes.Longest(raw)) {
		return nil, errLength
	}
	var err error
	if s.shaped, err = s.read(s.shaped, packed, int(length)); err != nil {
		return nil, err
	}
	return shapes.Join(dst, s.shaped, raw)
}

// read undoes zstd.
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

// end gives the window back.
func (s *unpackStream) end() {
	if s.decoder != nil {
		s.decoder.Close()
		*s = unpackStream{}
	}
}

// onlyReader hides what else a bytes.Reader can do: the decoder would take all
// of it at once.
type onlyReader struct{ io.Reader }
