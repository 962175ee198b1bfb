package client

import (
	"errors"
	"math"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// The broker is pinged once per interval, and is considered lost after three intervals without data, as on links.
	livenessPingInterval = time.Second
	maxMissedPings       = 2
)

// errStalled ends a connection to a broker that has stopped responding.
var errStalled = errors.New("the broker is not responding")

// liveness closes a connection whose broker has stalled or become unreachable, which TCP would take minutes to detect.
// Any received data counts as a response, because on a slow network a pong may be queued after large messages.
type liveness struct {
	dialer      nats.CustomDialer
	idleTimeout time.Duration
	// graceUntil suspends the timeout until this time, in Unix nanoseconds.
	graceUntil atomic.Int64
}

// options surrounds the caller's options with the default ping settings and a final option that installs the check with
// the effective settings.
func (p *liveness) options(options []nats.Option) []nats.Option {
	all := append([]nats.Option{nats.PingInterval(livenessPingInterval), nats.MaxPingsOutstanding(maxMissedPings)}, options...)
	return append(all, p.watch)
}

func (p *liveness) watch(o *nats.Options) error {
	if o.PingInterval <= 0 || o.InProcessServer != nil {
		return nil
	}
	p.idleTimeout = o.PingInterval * time.Duration(o.MaxPingsOut+1)
	o.MaxPingsOut = math.MaxInt
	if p.dialer = o.CustomDialer; p.dialer == nil {
		p.dialer = plainDialer(o)
	}
	o.CustomDialer = p
	return nil
}

// plainDialer returns the dialer that nats.go would use by default.
func plainDialer(o *nats.Options) *net.Dialer {
	// One name may have several addresses, which nats.go tries in turn.
	tcp := net.Dialer{Timeout: o.Timeout / 2}
	if o.Dialer != nil {
		tcp = *o.Dialer
	}
	if o.AllowMultipathTCP != nil {
		tcp.SetMultipathTCP(*o.AllowMultipathTCP)
	}
	return &tcp
}

// extend suspends the timeout for d, while a large message is being sent.
func (p *liveness) extend(d time.Duration) { p.graceUntil.Store(time.Now().Add(d).UnixNano()) }

// Dial implements nats.CustomDialer.
func (p *liveness) Dial(network, address string) (net.Conn, error) {
	conn, err := p.dialer.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return &livenessConn{Conn: conn, liveness: p}, nil
}

// SkipTLSHandshake forwards the optional method that nats.go checks for.
func (p *liveness) SkipTLSHandshake() bool {
	own, ok := p.dialer.(interface{ SkipTLSHandshake() bool })
	return ok && own.SkipTLSHandshake()
}

// livenessConn is a connection that closes itself after the idle timeout.
type livenessConn struct {
	net.Conn
	liveness *liveness
	// connected is set once nats.go has cleared its own connect deadline.
	connected atomic.Bool
}

// SetDeadline is called by nats.go when it starts connecting, and with the zero time when it has connected. Its read
// loop may already be running by then.
func (h *livenessConn) SetDeadline(t time.Time) error {
	if err := h.Conn.SetDeadline(t); err != nil || !t.IsZero() {
		return err
	}
	h.connected.Store(true)
	return h.Conn.SetReadDeadline(time.Now().Add(h.liveness.idleTimeout))
}

// Read closes the connection on a timeout, because nats.go may be blocked writing to the stalled broker and unable to
// close it.
func (h *livenessConn) Read(b []byte) (int, error) {
	for {
		if h.connected.Load() {
			if err := h.Conn.SetReadDeadline(time.Now().Add(h.liveness.idleTimeout)); err != nil {
				return 0, err
			}
		}
		n, err := h.Conn.Read(b)
		if !h.connected.Load() || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if time.Now().UnixNano() >= h.liveness.graceUntil.Load() {
			h.Conn.Close()
			return n, errStalled
		}
	}
}
