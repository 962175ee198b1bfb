//go:build !linux

package gateway

import (
	"io"
	"net"
)

// relay copies src to dst. It returns nil at EOF, and a *targetError if a write fails.
func relay(dst io.Writer, src *net.TCPConn) error {
	return relayStream(dst, src)
}

// write is like conn.Write.
func write(conn net.Conn, p []byte) (int, error) {
	return conn.Write(p)
}
