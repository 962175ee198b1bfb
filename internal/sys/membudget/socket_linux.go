package membudget

import (
	"net"

	"golang.org/x/sys/unix"
)

// limitUnsent ignores errors. The connection is then closed, or keeps the kernel's limit.
func limitUnsent(conn *net.TCPConn, bytes int) {
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) })
	}
}
