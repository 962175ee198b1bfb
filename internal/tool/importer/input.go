package importer

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
)

const readBuffer = 128 << 10

// input is the data to import. It can be reread if it is seekable or spooled.
type input struct {
	raw io.Reader
	// start is the initial position in raw. seeker is nil if raw cannot seek.
	start  int64
	seeker io.Seeker
	// size is the number of bytes in raw, or 0 if unknown.
	size int64
	read atomic.Int64
	// failure is the error of raw itself, as opposed to one of decompression.
	failure error
	spool   *os.File
	// compressionCause is the Cause for corrupt compressed data, if it is not Broken.
	compressionCause Cause
	// beforeRead, if set, is called before each read of raw, which may block.
	beforeRead func()
}

// openInput wraps r. If rereadable is set and r cannot seek, it first copies r to a temporary file, which close
// removes.
func openInput(ctx context.Context, r io.Reader, rereadable bool) (*input, error) {
	in := &input{raw: r}
	if in.seekable(r) {
		return in, nil
	}
	in.raw = newPump(ctx, r)
	if !rereadable {
		return in, nil
	}
	file, err := os.CreateTemp("", "geomq-import-*")
	if err != nil {
		return nil, fmt.Errorf("%w: create a temporary copy: %w", ErrInput, err)
	}
	in.spool = file
	if in.size, err = io.Copy(file, in.raw); err != nil {
		in.close()
		return nil, fmt.Errorf("%w: %w", ErrInput, err)
	}
	in.raw, in.seeker = file, file
	return in, nil
}

// seekable reports whether r can seek, and records its size if so.
func (in *input) seekable(r io.Reader) bool {
	s, ok := r.(io.Seeker)
	if !ok {
		return false
	}
	start, err := s.Seek(0, io.SeekCurrent)
	if err != nil {
		return false
	}
	end, err := s.Seek(0, io.SeekEnd)
	if err != nil {
		return false
	}
	if _, err := s.Seek(start, io.SeekStart); err != nil {
		return false
	}
	in.start = start
	in.seeker = s
	in.size = end - start
	return true
}

func (in *input) close() {
	if in.spool != nil {
		in.spool.Close()
		os.Remove(in.spool.Name())
	}
}

// Read counts the bytes read from raw.
func (in *input) Read(p []byte) (int, error) {
	if in.beforeRead != nil {
		in.beforeRead()
	}
	n, err := in.raw.Read(p)
	in.read.Add(int64(n))
	if err != nil && err != io.EOF {
		in.failure = err
	}
	return n, err
}

// open returns the content from the beginning, decompressed and as UTF-8. Calling it again requires a seekable input.
// The error wraps ErrInput.
func (in *input) open() (*bufio.Reader, error) {
	in.read.Store(0)
	if in.seeker != nil {
		if _, err := in.seeker.Seek(in.start, io.SeekStart); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInput, err)
		}
	}
	raw := bufio.NewReaderSize(&stickyReader{from: in}, readBuffer)
	return bufio.NewReader(in.decode(raw)), nil
}

// damaged converts err to a Fault if it was caused by the content rather than by I/O.
func (in *input) damaged(line int, err error) (*Fault, bool) {
	if in.failure != nil {
		return nil, false
	}
	f := &Fault{Line: line, Cause: cmp.Or(in.compressionCause, Broken), Detail: err.Error()}
	var broken *brokenError
	switch {
	case errors.As(err, &broken):
		f.Cause = Broken
	case errors.Is(err, io.ErrUnexpectedEOF):
		f.Detail = "the file ends within its compressed data"
	}
	return f, true
}
