//go:build unix

package gateway

import (
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
)

// bufferSize is the maximum size of one read. Clients and servers typically flush about half as much.
const bufferSize = 64 << 10

var buffers = sync.Pool{New: func() any { return new([bufferSize]byte) }}

// relay copies src to dst. It returns nil at EOF, and a *targetError if a write fails. It takes a buffer from the pool
// only when data is available, so idle connections hold none. io.Copy would use splice, which measured no cheaper and
// holds a pipe of up to 1 MiB and two file descriptors per direction even when idle.
func relay(dst io.Writer, src *net.TCPConn) error {
	raw, err := src.SyscallConn()
	if err != nil {
		return err
	}
	in := rawRead{}
	read := in.read
	for {
		if err := raw.Read(read); err != nil {
			return err
		}
		err := in.failed
		if in.n > 0 {
			err = forward(dst, in.buffer[:in.n])
		}
		buffers.Put(in.buffer)
		switch {
		case err != nil:
			return err
		case in.n == 0:
			return nil
		}
	}
}

// rawRead is the result of one non-blocking read. The caller returns its buffer to the pool.
type rawRead struct {
	buffer *[bufferSize]byte
	n      int
	failed error
}

// read reports false if no data is available yet.
func (r *rawRead) read(fd uintptr) bool {
	r.buffer = buffers.Get().(*[bufferSize]byte)
	for {
		r.n, r.failed = syscall.Read(int(fd), r.buffer[:])
		if r.failed == nil {
			return true
		}
		r.n = 0
		if errors.Is(r.failed, syscall.EAGAIN) {
			buffers.Put(r.buffer)
			return false
		}
		if !errors.Is(r.failed, syscall.EINTR) {
			return true
		}
	}
}
