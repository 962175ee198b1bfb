package gateway

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"geomq/geo/certs"
	"geomq/geo/users"
)

// open connects to a backend and performs the handshake with the client.
func (s *session) open(ctx context.Context) error {
	tlsOptions := s.gateway.cfg.TLS
	if tlsOptions.HandshakeFirst && tlsOptions.Terminates() {
		if err := s.secure(ctx); err != nil {
			return err
		}
	}
	f, err := s.gateway.connectBackend(ctx, s)
	if err != nil {
		return err
	}
	f.counters = s.gateway.countersOf(f.backend.Name)
	if !s.attach(f) {
		return errEnded
	}
	if err := s.greet(f); err != nil {
		return err
	}
	if tlsOptions.Terminates() && !tlsOptions.HandshakeFirst {
		if err := s.secure(ctx); err != nil {
			return err
		}
	}
	if _, secured := s.clientStream.(*tls.Conn); !secured {
		f.greeting = nil // see repeatGreeting
	}
	err = s.writeClient(f.lines.rest())
	f.lines = lines{}
	return err
}

// greet forwards the backend's INFO to the client.
func (s *session) greet(f *backendConn) error {
	if len(f.greeting) == 0 {
		return nil
	}
	line, err := s.clientGreeting(f)
	if err != nil {
		return err
	}
	return s.writeClient(line)
}

// repeatGreeting sends the INFO again once the client has received its first PONG, as a server would. A client that
// has started TLS does not trust the first INFO, and waits for this one. The backend omits it because of quietConnect.
func (s *session) repeatGreeting(f *backendConn, t *tracker) error {
	if f.greeting == nil || !t.loggedIn() {
		return nil
	}
	var err error
	if t.options.Protocol > 0 {
		err = s.greet(f)
	}
	f.greeting = nil
	return err
}

// clientGreeting returns a backend's INFO line as the client must see it.
func (s *session) clientGreeting(f *backendConn) ([]byte, error) {
	cfg := &s.gateway.cfg
	gateways := cfg.Advertise
	if len(gateways) == 0 {
		gateways = namesOnLoopback(s.client.LocalAddr())
	}
	return clientInfo(f.greeting, gateways, cfg.TLS)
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

func (s *session) writeClient(text []byte) error {
	return writeWithin(s.clientStream, text, s.gateway.cfg.HandshakeTimeout)
}

// secure performs the TLS handshake with the client, unless TLS is optional and the client uses plaintext.
func (s *session) secure(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.gateway.cfg.HandshakeTimeout)
	defer cancel()
	conn := net.Conn(s.client)
	if s.gateway.cfg.TLS.Optional {
		whole, speaksTLS, err := s.peek()
		if err != nil || !speaksTLS {
			return err
		}
		conn = whole
	}
	server := tls.Server(conn, s.gateway.cfg.TLS.Server)
	if err := server.HandshakeContext(ctx); err != nil {
		return fmt.Errorf("%w: TLS: %w", ErrProtocol, err)
	}
	s.clientStream = server
	return nil
}

// peek reports whether the client starts a TLS handshake, without consuming its first byte.
func (s *session) peek() (whole net.Conn, speaksTLS bool, err error) {
	if err := s.client.SetReadDeadline(time.Now().Add(s.gateway.cfg.HandshakeTimeout)); err != nil {
		return nil, false, err
	}
	peeked, speaksTLS, err := certs.Peek(s.client)
	if err != nil {
		return nil, false, err
	}
	s.clientStream = peeked
	return peeked, speaksTLS, s.client.SetReadDeadline(time.Time{})
}

// forwardFirst reads, rewrites and forwards the client's first line. A TLS handshake with the backend is forwarded
// unchanged.
func (s *session) forwardFirst(w *upstreamWriter) error {
	if err := s.clientStream.SetReadDeadline(time.Now().Add(s.gateway.cfg.HandshakeTimeout)); err != nil {
		return err
	}
	in := lines{from: s.clientStream}
	if err := in.fill(); err != nil {
		return err
	}
	var line []byte
	w.encrypted = s.passesTLS(in.rest())
	if !w.encrypted {
		original, err := in.next()
		if err != nil {
			return err
		}
		if !speaksNATS(original) {
			_ = s.writeClient([]byte("-ERR 'Unknown Protocol Operation'\r\n")) // as a server would
			return fmt.Errorf("%w: it begins with %s", ErrProtocol, excerpt(original))
		}
		line, err = s.identify(quietConnect(original), s.current())
		if err != nil {
			_ = s.writeClient([]byte("-ERR 'Authorization Violation'\r\n")) // as a server would
			return err
		}
		if !w.takeTurn() { // a move must not overtake the login
			return errEnded
		}
		t := newTracker(original)
		t.usage.index = &s.gateway.index
		t.batch.throttled = &s.gateway.throttles.active
		s.tracker.Store(t)
	}
	if err := forward(w, slices.Concat(line, in.rest())); err != nil {
		return err
	}
	return s.clientStream.SetReadDeadline(time.Time{})
}

// identify adds the client's certificate to its first line, if the gateway terminates TLS and the backend
// authenticates clients. Without it the backend would log the client in by the gateway's own certificate.
func (s *session) identify(line []byte, to *backendConn) ([]byte, error) {
	cfg := s.gateway.cfg.TLS
	if !cfg.Terminates() || !to.info.AuthRequired {
		return line, nil
	}
	var subject string
	if conn, ok := s.clientStream.(*tls.Conn); ok {
		if chains := conn.ConnectionState().VerifiedChains; len(chains) > 0 {
			subject = chains[0][0].Subject.String()
		}
	}
	var secret []byte
	if cfg.Secret != nil {
		secret = cfg.Secret()
	}
	return forwardConnect(line, users.Forward(subject, to.info.Nonce, secret))
}

// passesTLS reports whether the client's first bytes start a TLS handshake with the backend.
func (s *session) passesTLS(begin []byte) bool {
	const handshake = 0x16
	return !s.gateway.cfg.TLS.Terminates() && len(begin) > 0 && begin[0] == handshake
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
