//go:build !unix

package gateway

import (
	"io"
	"net"
	"sync/atomic"
)

// relay copies src to dst. It returns nil at EOF, and a *targetError if a write fails.
func relay(dst io.Writer, src *net.TCPConn, count *atomic.Int64) error {
	return relayStream(dst, src, count)
}
