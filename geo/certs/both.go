package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

// beginPatience is how long who connects may take for the first byte.
const beginPatience = 10 * time.Second

// handshake is the first byte of every connection that begins with TLS.
const handshake = 0x16

// Peek waits for the first byte of conn and tells whether it begins TLS. What it returns
// still has that byte.
func Peek(conn net.Conn) (whole *Peeked, speaksTLS bool, err error) {
	first := make([]byte, 1)
	if _, err := conn.Read(first); err != nil {
		return nil, false, err
	}
	return &Peeked{Conn: conn, first: first}, first[0] == handshake, nil
}

// Peeked is a connection of which something has been read that Read gives once more. Conn is
// an interface so that nobody finds a shortcut past Read.
type Peeked struct {
	net.Conn
	first []byte
}

// Read implements net.Conn.
func (p *Peeked) Read(b []byte) (int, error) {
	if len(p.first) == 0 || len(b) == 0 {
		return p.Conn.Read(b)
	}
	n := copy(b, p.first)
	p.first = p.first[n:]
	return n, nil
}

// CloseWrite ends one direction, as connections over TCP do.
func (p *Peeked) CloseWrite() error {
	if half, ok := p.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Both accepts who speaks TLS and who doesn't: of the first, Accept returns a *tls.Conn. It
// takes over listener. Close ends connections that have said nothing yet.
func Both(listener net.Listener, secure *tls.Config) net.Listener {
	b := &both{Listener: listener, secure: secure, accepted: make(chan accepted)}
	b.ctx, b.cancel = context.WithCancel(context.Background())
	b.group.Go(b.run)
	return b
}

type both struct {
	net.Listener
	secure   *tls.Config
	accepted chan accepted
	ctx      context.Context // until Close
	cancel   context.CancelFunc
	group    sync.WaitGroup
}

type accepted struct {
	conn net.Conn
	err  error
}

func (b *both) run() {
	for b.ctx.Err() == nil {
		conn, err := b.Listener.Accept()
		if err != nil {
			b.give(accepted{err: err}) // who accepts knows which errors pass
			continue
		}
		b.group.Go(func() { b.sort(conn) })
	}
}

// sort finds out what conn speaks.
func (b *both) sort(conn net.Conn) {
	release := context.AfterFunc(b.ctx, func() { conn.Close() })
	defer release()
	_ = conn.SetReadDeadline(time.Now().Add(beginPatience)) // fails on a connection that is gone
	whole, speaksTLS, err := Peek(conn)
	if err != nil {
		conn.Close()
		return
	}
	_ = conn.SetReadDeadline(time.Time{})
	ready := net.Conn(whole)
	if speaksTLS {
		ready = tls.Server(whole, b.secure)
	}
	if !b.give(accepted{conn: ready}) {
		conn.Close()
	}
}

func (b *both) give(a accepted) bool {
	select {
	case b.accepted <- a:
		return true
	case <-b.ctx.Done():
		return false
	}
}

// Accept implements net.Listener.
func (b *both) Accept() (net.Conn, error) {
	select {
	case a := <-b.accepted:
		return a.conn, a.err
	case <-b.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (b *both) Close() error {
	b.cancel()
	err := b.Listener.Close()
	b.group.Wait()
	return err
}

// Refused tells whether err came from certificates, or from a side that speaks no TLS, and
// not from the network. Libraries hand on no more than the text.
func Refused(err error) bool {
	return err != nil && slices.ContainsFunc([]string{"tls: ", "x509: ", ErrRegion.Error(), hungUp}, func(part string) bool { return strings.Contains(err.Error(), part) })
}

// hungUp is what nats.go says where a broker's reason comes too late: since TLS 1.3 a server looks at the
// client's certificate when the client has begun to speak.
const hungUp = "connection closed by remote after TLS handshake"
