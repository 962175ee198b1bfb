package gateway

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// A gateway is idle between two reads, so the runtime's monitor thread (sysmon) goes to sleep. Every ordinary system
// call then wakes it, and it polls every 20 µs until the gateway is idle again. That takes a quarter of a busy gateway's
// CPU time. Calls on a non-blocking socket need no monitoring, so this file makes them as raw system calls.

const (
	// bufferSize is the maximum size of one read. Clients and servers typically flush about half as much.
	bufferSize = 64 << 10
	// maxRawReads limits the raw reads of a connection that never has to wait for data. Its goroutine does not yield, so
	// the monitor thread must be awake to preempt it, and to poll the other connections.
	maxRawReads = 16
)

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
	streak int // reads since the last wait
}

// read reports false if no data is available yet.
func (r *rawRead) read(fd uintptr) bool {
	r.buffer = buffers.Get().(*[bufferSize]byte)
	r.streak++
	for {
		if r.streak <= maxRawReads {
			r.n, r.failed = rawSyscall(syscall.SYS_READ, fd, r.buffer[:])
		} else {
			r.n, r.failed = syscall.Read(int(fd), r.buffer[:])
		}
		if r.failed == nil {
			return true
		}
		r.n = 0
		if errors.Is(r.failed, syscall.EAGAIN) {
			buffers.Put(r.buffer)
			r.streak = 0
			return false
		}
		if !errors.Is(r.failed, syscall.EINTR) {
			return true
		}
	}
}

// write is like conn.Write.
func write(conn net.Conn, p []byte) (written int, err error) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn.Write(p)
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return 0, err
	}
	var failed error
	err = raw.Write(func(fd uintptr) (done bool) {
		for written < len(p) {
			n, err := rawSyscall(syscall.SYS_WRITE, fd, p[written:])
			written += n
			if errors.Is(err, syscall.EAGAIN) {
				return false
			}
			if err != nil && !errors.Is(err, syscall.EINTR) {
				failed = os.NewSyscallError("write", err)
				break
			}
		}
		return true
	})
	if err != nil {
		return written, err
	}
	return written, failed
}

// rawSyscall reads or writes p without notifying the scheduler. fd must be non-blocking.
func rawSyscall(trap, fd uintptr, p []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(trap, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
