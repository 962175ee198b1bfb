package importer

import (
	"bufio"
	"bytes"
	"io"
)

var byteOrderMark = []byte{0xef, 0xbb, 0xbf}

// lineReader splits a stream into lines of limited length.
type lineReader struct {
	in    *bufio.Reader
	limit int
	begun bool
	// long accumulates a line that exceeds the reader's buffer.
	long []byte
}

// next returns a line without its "\n" or "\r\n", and its length. For a line that exceeds the limit, the text is nil.
// The last line needs no line ending. The error is io.EOF at the end of the stream; after any other error a partial
// line is discarded. The text is valid until the next call.
func (l *lineReader) next() (text []byte, length int, err error) {
	if !l.begun {
		l.begun = true
		if mark, _ := l.in.Peek(len(byteOrderMark)); bytes.Equal(mark, byteOrderMark) {
			l.in.Discard(len(byteOrderMark))
		}
	}
	part, err := l.in.ReadSlice('\n')
	if err == nil {
		return l.trim(part, len(part))
	}
	return l.gather(part, err)
}

// gather assembles a line that exceeds the buffer, keeping at most the limit.
func (l *lineReader) gather(part []byte, err error) ([]byte, int, error) {
	l.long = l.long[:0]
	length := 0
	for {
		length += len(part)
		if room := l.limit + len("\r\n") - len(l.long); room > 0 {
			l.long = append(l.long, part[:min(room, len(part))]...)
		}
		switch {
		case err == nil:
			return l.trimLong(part, length)
		case err == io.EOF && length > 0:
			return l.trimLong(part, length)
		case err != bufio.ErrBufferFull:
			return nil, 0, err
		}
		part, err = l.in.ReadSlice('\n')
	}
}

// trimLong removes the line ending from an assembled line whose last chunk is tail.
func (l *lineReader) trimLong(tail []byte, length int) ([]byte, int, error) {
	if length <= len(l.long) {
		return l.trim(l.long, length)
	}
	if bytes.HasSuffix(tail, []byte("\n")) {
		length--
	}
	return nil, max(length, l.limit+1), nil
}

func (l *lineReader) trim(line []byte, length int) ([]byte, int, error) {
	line = bytes.TrimSuffix(line, []byte("\n"))
	line = bytes.TrimSuffix(line, []byte("\r"))
	if len(line) > l.limit {
		return nil, len(line), nil
	}
	return line, len(line), nil
}
