package gateway

import (
	"net"
	"syscall"
	"time"
)

// tcpUserTimeout is TCP_USER_TIMEOUT, which package syscall does not define.
const tcpUserTimeout = 18

// limitUnacknowledged makes conn fail if sent data stays unacknowledged for d. Keepalive does not apply while data is
// in flight.
func limitUnacknowledged(conn *net.TCPConn, d time.Duration) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return // closed; the next use reports it
	}
	_ = raw.Control(func(fd uintptr) { // without kernel support, retransmission just lasts longer
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(d.Milliseconds()))
	})
}
