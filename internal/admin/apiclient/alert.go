package apiclient

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"sync"
	"time"

	"geomq/geo/certs"
)

// tlsDialTimeout includes the handshake.
const tlsDialTimeout = 10 * time.Second

// dialTLS returns a DialTLSContext whose connections report the server's TLS alert.
func dialTLS(secure *tls.Config) func(ctx context.Context, network, address string) (net.Conn, error) {
	dial := certs.DialTLS(secure, tlsDialTimeout)
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &alertConn{Conn: conn, firstRead: make(chan struct{})}, nil
	}
}

// In TLS 1.3, a client sends its request before the server has verified the client's certificate. If the server rejects it,
// the read fails with an alert, and the write may fail with a network error. net/http returns the write's error, which hides the cause.

// alertConn is a TLS connection whose failed writes return the server's alert, if there is one. Its user must read from it
// concurrently and set no write deadline, as http.Transport does.
type alertConn struct {
	net.Conn
	once      sync.Once
	firstRead chan struct{} // closed when the first Read has returned
	firstErr  error         // of that Read
}

// Read implements net.Conn.
func (c *alertConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.once.Do(func() {
		c.firstErr = err
		close(c.firstRead)
	})
	return n, err
}

// Write implements net.Conn.
func (c *alertConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err == nil {
		return n, nil
	}
	<-c.firstRead // the connection is broken, so the read returns too
	if isAlert(c.firstErr) {
		return n, c.firstErr
	}
	return n, err
}

// isAlert reports whether err is a TLS alert from the peer.
func isAlert(err error) bool {
	return err != nil && strings.Contains(err.Error(), "remote error: tls: ")
}
