package natslink

import (
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"geomq/geo/wan"
)

// socket is the TCP connection of one NATS connection. It implements nats.CustomDialer, and counts the bytes that it receives.
type socket struct {
	net.Conn // set by Dial

	path    *path
	timeout time.Duration // of the TCP handshake
	mtu     int           // zero for the host's
	bbr     bool

	received atomic.Uint64
	lastRead atomic.Int64 // when data last arrived, relative to opened
	opened   time.Time
	closed   atomic.Bool

	receiveLimits string // the host's, when the connection opened

	// broker and id identify the connection at its other end. They are set before the path knows the socket.
	broker string
	id     uint64
}

// Dial implements nats.CustomDialer.
func (s *socket) Dial(network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: s.timeout}
	if s.mtu > 0 {
		dialer.Control = func(network, _ string, raw syscall.RawConn) error { return wan.LimitMTU(raw, network, s.mtu) }
	}
	s.receiveLimits = wan.ReceiveLimits()
	conn, err := dialer.Dial(network, address)
	if err != nil {
		return nil, err
	}
	s.Conn = conn
	s.opened = time.Now()
	if s.bbr {
		wan.SelectBBR(conn.(*net.TCPConn))
	}
	s.sampleRoundTrip() // if the remaining handshake times out, the next attempt gets more time
	return s, nil
}

// sampleRoundTrip passes the local kernel's estimate to the path.
func (s *socket) sampleRoundTrip() {
	if counters, err := wan.ReadCounters(s.Conn.(*net.TCPConn)); err == nil {
		s.path.setKernelRoundTrip(counters.RoundTrip)
	}
}

func (s *socket) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	if n > 0 {
		s.received.Add(uint64(n))
		s.lastRead.Store(int64(time.Since(s.opened)))
	}
	return n, err
}

// suspiciousSilence is the silence before a Close that suggests a timeout.
const suspiciousSilence = 750 * time.Millisecond

func (s *socket) Close() error {
	s.closed.Store(true)
	silence := time.Since(s.opened) - time.Duration(s.lastRead.Load())
	s.path.remove(s, silence > suspiciousSilence && !wan.IsLoopback(s))
	return s.Conn.Close()
}
