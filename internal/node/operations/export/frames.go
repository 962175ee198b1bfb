package export

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"

	"geomq/geo/entry"
	"geomq/mirror"
)

// ErrDamaged indicates that a stream is corrupt or truncated.
var ErrDamaged = errors.New("corrupt or truncated")

const (
	// targetFrameSize is the size of the entries at which a frame is written.
	targetFrameSize = 224 << 10
	// maxFrameSize is the largest message that NATS allows, plus a margin.
	maxFrameSize = 80 << 20
)

// FrameWriter packs entries into frames. It compresses each frame while its caller adds the entries of the next.
type FrameWriter struct {
	to            io.Writer
	packer, spare *mirror.Packer
	packing       chan *mirror.Frame // returns the frame of spare; nil if there is none
	buffer        []byte
}

// NewFrameWriter returns a FrameWriter that writes to to. The caller remains responsible for closing to.
func NewFrameWriter(to io.Writer) *FrameWriter {
	return &FrameWriter{to: to, packer: new(mirror.Packer), spare: new(mirror.Packer)}
}

// Add buffers an entry for writing. The caller may reuse e afterwards.
func (w *FrameWriter) Add(e *entry.Entry) error {
	if n := w.packer.Count(); n > 0 && (w.packer.Next() != e.Offset || n == mirror.MaxEntries || w.packer.Size()+e.Size() > targetFrameSize) {
		if err := w.endFrame(); err != nil {
			return err
		}
	}
	w.packer.Add(e)
	return nil
}

// endFrame writes the previous frame, and starts to compress the buffered entries.
func (w *FrameWriter) endFrame() error {
	if err := w.writePacked(); err != nil || w.packer.Count() == 0 {
		return err
	}
	full := w.packer
	packing := make(chan *mirror.Frame, 1)
	go func() { packing <- full.Pack(mirror.Zstd) }()
	w.packer = w.spare
	w.spare = full
	w.packing = packing
	return nil
}

func (w *FrameWriter) writePacked() error {
	if w.packing == nil {
		return nil
	}
	frame := <-w.packing
	w.packing = nil
	w.buffer = mirror.Encode(append(w.buffer[:0], 0, 0, 0, 0), frame)
	binary.LittleEndian.PutUint32(w.buffer, uint32(len(w.buffer)-4))
	_, err := w.to.Write(w.buffer)
	return err
}

func (w *FrameWriter) flush() error {
	if err := w.endFrame(); err != nil {
		return err
	}
	return w.writePacked()
}

// Append copies the frames that from has, up to but without its end, and calls each with the entries of every frame
// before it writes the frame. If from fails, only whole frames have been written, so the caller can continue with
// another reader. The error is that of ReadFrames, of each or of the underlying writer.
func (w *FrameWriter) Append(from io.Reader, each func([]entry.Entry) error) error {
	if err := w.flush(); err != nil {
		return err
	}
	for r := (reader{from: bufio.NewReaderSize(from, 1<<20)}); ; {
		entries, err := r.next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = each(entries)
		}
		if err == nil {
			w.buffer = append(binary.LittleEndian.AppendUint32(w.buffer[:0], uint32(len(r.buffer))), r.buffer...)
			_, err = w.to.Write(w.buffer)
		}
		if err != nil {
			return err
		}
	}
}

// Close writes the buffered entries and the terminator.
func (w *FrameWriter) Close() error {
	if err := w.flush(); err != nil {
		return err
	}
	_, err := w.to.Write(make([]byte, 4))
	return err
}

// ReadFrames yields the entries of each frame, which are valid until the next iteration. An error ends the sequence; it
// either wraps ErrDamaged or comes from the underlying reader.
func ReadFrames(from io.Reader) iter.Seq2[[]entry.Entry, error] {
	return func(yield func([]entry.Entry, error) bool) {
		r := reader{from: bufio.NewReaderSize(from, 1<<20)}
		for {
			entries, err := r.next()
			if err == io.EOF {
				return
			}
			if !yield(entries, err) || err != nil {
				return
			}
		}
	}
}

type reader struct {
	from     *bufio.Reader
	unpacker mirror.Unpacker
	buffer   []byte
	entries  []entry.Entry
}

// next returns io.EOF after the terminator.
func (r *reader) next() ([]entry.Entry, error) {
	var length [4]byte
	if _, err := io.ReadFull(r.from, length[:]); err != nil {
		return nil, wrapTruncated(err)
	}
	n := binary.LittleEndian.Uint32(length[:])
	switch {
	case n == 0:
		if _, err := r.from.ReadByte(); err != io.EOF {
			return nil, fmt.Errorf("%w: trailing data after the end", ErrDamaged)
		}
		return nil, io.EOF
	case n > maxFrameSize:
		return nil, fmt.Errorf("%w: a frame of %d bytes", ErrDamaged, n)
	}
	if uint32(cap(r.buffer)) < n {
		r.buffer = make([]byte, n)
	}
	r.buffer = r.buffer[:n]
	if _, err := io.ReadFull(r.from, r.buffer); err != nil {
		return nil, wrapTruncated(err)
	}
	m, err := mirror.Decode(r.buffer)
	frame, ok := m.(*mirror.Frame)
	if err == nil && !ok {
		err = fmt.Errorf("a %s", m.Kind())
	}
	if err == nil {
		r.entries, err = r.unpacker.Unpack(r.entries[:0], frame)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return r.entries, nil
}

func wrapTruncated(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: the end is missing", ErrDamaged)
	}
	return err
}
