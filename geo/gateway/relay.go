package gateway

import (
	"errors"
	"io"
	"sync/atomic"
)

// streamBuffer is the buffer size for one direction of a TLS connection.
const streamBuffer = 16 << 10

// relayStream is like relay, for any io.Reader.
func relayStream(dst io.Writer, src io.Reader, count *atomic.Int64) error {
	buffer := make([]byte, streamBuffer)
	for {
		n, err := src.Read(buffer)
		if n > 0 {
			if failed := writeCounted(dst, buffer[:n], count); failed != nil {
				return failed
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// targetError marks a write error, as opposed to a read error.
type targetError struct{ error }

func (e *targetError) Unwrap() error { return e.error }

// writeCounted writes bytes and adds their number to count.
func writeCounted(dst io.Writer, bytes []byte, count *atomic.Int64) error {
	n, err := dst.Write(bytes)
	count.Add(int64(n))
	if err != nil {
		return &targetError{err}
	}
	return nil
}
