package gateway

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/users"
)

// linger is how long one direction of a connection may continue after the other has ended.
const linger = 5 * time.Second

// session is a client connection and its backend connection.
type session struct {
	gateway *Gateway
	client  *net.TCPConn
	// clientStream is client, or a TLS connection over it.
	clientStream halfCloser
	upstream     *backendConn
	// cancel aborts the search for a backend.
	cancel context.CancelFunc
	done   <-chan struct{} // closed when the session ends

	// The following four fields are guarded by Gateway.mu. backend is empty until one is chosen, ending is set once the
	// machine wants the session closed, and cancelDial aborts a dial in progress.
	backend    string
	region     geo.Region
	ending     bool
	cancelDial context.CancelFunc

	backendBytes atomic.Int64 // bytes from the backend
	replies      replyTracker
	leaving      atomic.Bool

	mu     sync.Mutex
	cause  Cause // the first cause wins
	closed bool
}

// halfCloser is a connection whose writing side can be closed separately.
type halfCloser interface {
	net.Conn
	CloseWrite() error
}

// setCause records cause unless one is already set.
func (p *session) setCause(cause Cause) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cause == "" {
		p.cause = cause
	}
}

// end closes both connections. It is idempotent and safe for concurrent use.
func (p *session) end(cause Cause) {
	p.setCause(cause)
	p.cancel()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.client.Close()
	if p.upstream != nil {
		if cause.urgent() {
			_ = p.upstream.tcp.SetLinger(0) // discard buffered data: it must not reach the backend
		}
		p.upstream.tcp.Close()
	}
}

// attach sets the backend connection. It reports false if the session has already ended.
func (p *session) attach(f *backendConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.upstream = f; p.closed {
		f.tcp.Close()
	}
	return !p.closed
}

// run serves the session until it ends.
func (p *session) run(ctx context.Context) {
	if err := p.open(ctx); err != nil {
		p.end(causeOf(err))
		return
	}
	var group sync.WaitGroup
	counters := p.gateway.countersOf(p.backend)
	group.Go(func() {
		p.flow(p.clientStream, p.upstream.stream, &downstreamWriter{p.clientStream, p}, &counters.sent, CauseBackend, CauseClient)
	})
	if err := p.forwardFirst(&counters.received); err != nil {
		p.end(causeOf(err))
	} else {
		to := &throttledWriter{Writer: p.upstream.stream, ctx: ctx, throttles: &p.gateway.throttles, region: p.region}
		p.flow(p.upstream.stream, p.clientStream, &upstreamWriter{to, p}, &counters.received, CauseClient, CauseBackend)
	}
	group.Wait()
	p.end(CauseClient) // the real cause is already set
}

// open connects to a backend and performs the handshake with the client.
func (p *session) open(ctx context.Context) error {
	tlsOptions := p.gateway.cfg.TLS
	if tlsOptions.HandshakeFirst && tlsOptions.Terminates() {
		if err := p.secure(ctx); err != nil {
			return err
		}
	}
	f, err := p.gateway.connectBackend(ctx, p)
	if err != nil {
		return err
	}
	if !p.attach(f) {
		return errEnded
	}
	if err := p.greet(f); err != nil {
		return err
	}
	if tlsOptions.Terminates() && !tlsOptions.HandshakeFirst {
		if err := p.secure(ctx); err != nil {
			return err
		}
	}
	err = p.writeClient(f.lines.rest())
	f.greeting, f.lines = nil, lines{}
	return err
}

// greet forwards the backend's INFO to the client.
func (p *session) greet(f *backendConn) error {
	if len(f.greeting) == 0 {
		return nil
	}
	cfg := &p.gateway.cfg
	gateways := cfg.Advertise
	if len(gateways) == 0 {
		gateways = namesOnLoopback(p.client.LocalAddr())
	}
	line, err := clientInfo(f.greeting, gateways, cfg.TLS)
	if err != nil {
		return err
	}
	return p.writeClient(line)
}

// namesOnLoopback returns two names for a loopback address, and nil for any other address.
func namesOnLoopback(address net.Addr) []string {
	tcp, ok := address.(*net.TCPAddr)
	if !ok || !tcp.IP.Equal(net.IPv4(127, 0, 0, 1)) {
		return nil
	}
	port := strconv.Itoa(tcp.Port)
	return []string{net.JoinHostPort("127.0.0.1", port), net.JoinHostPort("localhost", port)}
}

func (p *session) writeClient(text []byte) error {
	if len(text) == 0 {
		return nil
	}
	if err := p.clientStream.SetWriteDeadline(time.Now().Add(p.gateway.cfg.HandshakeTimeout)); err != nil {
		return err
	}
	if _, err := p.clientStream.Write(text); err != nil {
		return err
	}
	return p.clientStream.SetWriteDeadline(time.Time{})
}

// secure performs the TLS handshake with the client, unless TLS is optional and the client uses plaintext.
func (p *session) secure(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, p.gateway.cfg.HandshakeTimeout)
	defer cancel()
	conn := net.Conn(p.client)
	if p.gateway.cfg.TLS.Optional {
		whole, speaksTLS, err := p.peek()
		if err != nil || !speaksTLS {
			return err
		}
		conn = whole
	}
	server := tls.Server(conn, p.gateway.cfg.TLS.Server)
	if err := server.HandshakeContext(ctx); err != nil {
		return fmt.Errorf("%w: TLS: %w", ErrProtocol, err)
	}
	p.clientStream = server
	return nil
}

// peek reports whether the client starts a TLS handshake, without consuming its first byte.
func (p *session) peek() (whole net.Conn, speaksTLS bool, err error) {
	if err := p.client.SetReadDeadline(time.Now().Add(p.gateway.cfg.HandshakeTimeout)); err != nil {
		return nil, false, err
	}
	peeked, speaksTLS, err := certs.Peek(p.client)
	if err != nil {
		return nil, false, err
	}
	p.clientStream = peeked
	return peeked, speaksTLS, p.client.SetReadDeadline(time.Time{})
}

// forwardFirst reads, rewrites and forwards the client's first line. A TLS handshake with the backend is forwarded
// unchanged.
func (p *session) forwardFirst(count *atomic.Int64) error {
	if err := p.clientStream.SetReadDeadline(time.Now().Add(p.gateway.cfg.HandshakeTimeout)); err != nil {
		return err
	}
	in := lines{from: p.clientStream}
	if err := in.fill(); err != nil {
		return err
	}
	var line []byte
	if !p.passesTLS(in.rest()) {
		var err error
		if line, err = in.next(); err != nil {
			return err
		}
		if !speaksNATS(line) {
			_ = p.writeClient([]byte("-ERR 'Unknown Protocol Operation'\r\n")) // as a server would
			return fmt.Errorf("%w: it begins with %s", ErrProtocol, excerpt(line))
		}
		if line, err = p.identify(quietConnect(line)); err != nil {
			_ = p.writeClient([]byte("-ERR 'Authorization Violation'\r\n")) // as a server would
			return err
		}
	}
	if err := writeCounted(p.upstream.stream, append(line[:len(line):len(line)], in.rest()...), count); err != nil {
		return err
	}
	return p.clientStream.SetReadDeadline(time.Time{})
}

// identify adds the client's certificate to its first line, if the gateway terminates TLS and the backend
// authenticates clients. Without it the backend would log the client in by the gateway's own certificate.
func (p *session) identify(line []byte) ([]byte, error) {
	cfg := p.gateway.cfg.TLS
	if !cfg.Terminates() || !p.upstream.info.AuthRequired {
		return line, nil
	}
	var subject string
	if conn, ok := p.clientStream.(*tls.Conn); ok {
		if chains := conn.ConnectionState().VerifiedChains; len(chains) > 0 {
			subject = chains[0][0].Subject.String()
		}
	}
	var secret []byte
	if cfg.Secret != nil {
		secret = cfg.Secret()
	}
	return forwardConnect(line, users.Forward(subject, p.upstream.info.Nonce, secret))
}

// passesTLS reports whether the client's first bytes start a TLS handshake with the backend.
func (p *session) passesTLS(begin []byte) bool {
	const handshake = 0x16
	return !p.gateway.cfg.TLS.Terminates() && len(begin) > 0 && begin[0] == handshake
}

// clientOps are the protocol operations that clients may send.
var clientOps = [][]byte{
	connectOp, []byte("PING"), []byte("PONG"), []byte("SUB"), []byte("UNSUB"), []byte("PUB"), []byte("HPUB"),
}

func speaksNATS(line []byte) bool {
	op, _, _ := bytes.Cut(bytes.TrimRight(line, "\r\n"), []byte(" "))
	op, _, _ = bytes.Cut(op, []byte("\t"))
	for _, known := range clientOps {
		if bytes.EqualFold(op, known) {
			return true
		}
	}
	return false
}

// flow copies one direction from src through to, until either side ends. source and target are the causes to record for
// src and dst. An EOF from src is propagated, and the other direction may finish.
func (p *session) flow(dst, src net.Conn, to io.Writer, count *atomic.Int64, source, target Cause) {
	err := relayAny(to, src, count)
	var broken *targetError
	switch {
	case err == nil:
		p.setCause(source)
		finish(dst)
	case errors.As(err, &broken):
		p.end(target)
	default:
		p.end(source)
	}
}

func relayAny(dst io.Writer, src net.Conn, count *atomic.Int64) error {
	if tcp, ok := src.(*net.TCPConn); ok {
		return relay(dst, tcp, count)
	}
	return relayStream(dst, src, count)
}

// finish half-closes conn and limits further reads to linger.
func finish(conn net.Conn) {
	h, ok := conn.(halfCloser)
	if !ok || h.CloseWrite() != nil {
		conn.Close()
		return
	}
	_ = conn.SetReadDeadline(time.Now().Add(linger)) // fails only on a closed connection
}

// causeOf maps a handshake error to a Cause.
func causeOf(err error) Cause {
	var broken *targetError
	var timeout net.Error
	switch {
	case errors.Is(err, errNoBackend):
		return CauseNone
	case errors.Is(err, ErrProtocol):
		return CauseHandshake
	case errors.As(err, &broken):
		return CauseBackend
	case errors.As(err, &timeout) && timeout.Timeout():
		return CauseHandshake
	}
	return CauseClient
}
