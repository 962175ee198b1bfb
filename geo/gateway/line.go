package gateway

import (
	"bytes"
	"fmt"
	"io"
)

// maxLineLength limits INFO and CONNECT lines, which may contain a JWT of several KiB.
const maxLineLength = 64 << 10

// lines reads lines of bounded length. Buffered data survives a failed read, so that next can be retried after a
// timeout.
type lines struct {
	from    io.Reader
	buffer  []byte
	scanned int // length of the prefix of buffer that has no line feed
}

// next returns the next line, its line feed included; it is valid until the next
// call. A line that is too long gives an error wrapping ErrProtocol.
func (l *lines) next() ([]byte, error) {
	for {
		if i := bytes.IndexByte(l.buffer[l.scanned:], '\n'); i >= 0 {
			line := l.buffer[:l.scanned+i+1]
			l.buffer, l.scanned = l.buffer[len(line):], 0
			return line, nil
		}
		if l.scanned = len(l.buffer); l.scanned >= maxLineLength {
			return nil, fmt.Errorf("%w: a line is longer than %d bytes", ErrProtocol, l.scanned)
		}
		if err := l.fill(); err != nil {
			return nil, err
		}
	}
}

// fill reads once.
func (l *lines) fill() error {
	if len(l.buffer) == cap(l.buffer) {
		size := min(max(1024, 4*len(l.buffer)), maxLineLength)
		l.buffer = append(make([]byte, 0, size), l.buffer...)
	}
	n, err := l.from.Read(l.buffer[len(l.buffer):cap(l.buffer)])
	l.buffer = l.buffer[:len(l.buffer)+n]
	if n > 0 {
		return nil
	}
	return err
}

// rest returns the buffered data that has not been consumed.
func (l *lines) rest() []byte { return l.buffer }
