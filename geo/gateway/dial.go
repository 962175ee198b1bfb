package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"geomq/geo/certs"
)

// backendConn is an established connection to a backend.
type backendConn struct {
	backend Backend
	tcp     *net.TCPConn
	// stream is tcp, or a TLS connection over it.
	stream net.Conn
	// greeting is the INFO line. It is empty if the client's TLS handshake comes first. lines buffers the data after
	// it.
	greeting []byte
	lines    lines
	info     info
	// needsCert is set if the backend requires a client certificate that the gateway does not have.
	needsCert bool
	// took is the time from the first packet to the INFO line.
	took time.Duration

	// The following fields are used for clients' connections only.
	counters *counters
	// retired is set when the client is being moved away. relayed is then closed after the backend's last byte.
	retired atomic.Bool
	relayed chan struct{}
}

// dialer connects to backends.
type dialer struct {
	timeout time.Duration
	tls     TLS
	// probing is set for the gateway's own connections, and skipVerify for those that carry no secrets.
	probing, skipVerify bool
}

// dial connects to a backend and waits for its INFO line. The TCP handshake, the INFO line and the TLS handshake may each
// take d.timeout. A distant backend therefore has time for all its round trips, while a dead one costs a single timeout.
func (d dialer) dial(ctx context.Context, b Backend) (*backendConn, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	began := time.Now()
	nd := net.Dialer{Timeout: d.timeout}
	conn, err := nd.DialContext(ctx, "tcp", b.NATS)
	if err != nil {
		return nil, err
	}
	f := &backendConn{backend: b, tcp: conn.(*net.TCPConn), stream: conn, relayed: make(chan struct{})}
	timer := time.AfterFunc(d.timeout, func() { cancel(context.DeadlineExceeded) })
	defer timer.Stop()
	release := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(past) })
	err = d.greet(ctx, f, b, timer)
	if !release() && err == nil {
		err = context.Cause(ctx) // the AfterFunc may still expire the deadline
	}
	if err != nil {
		conn.Close()
		if ctx.Err() != nil {
			err = fmt.Errorf("%s accepts connections but does not respond: %w", b.NATS, context.Cause(ctx))
		}
		return nil, err
	}
	f.took = time.Since(began)
	return f, nil
}

// past is an expired deadline, used to interrupt blocked I/O.
var past = time.Unix(1, 0)

// greet reads the backend's INFO line, and starts TLS unless the client will do so itself. It restarts timer between the two.
func (d dialer) greet(ctx context.Context, f *backendConn, b Backend, timer *time.Timer) error {
	own := d.tls.Terminates() || d.probing
	switch {
	case !d.tls.first():
	case !own:
		return nil
	default:
		if err := d.secure(ctx, f, b); err != nil {
			return err
		}
		timer.Reset(d.timeout)
	}
	f.lines.from = f.stream
	line, err := f.lines.next()
	if err != nil {
		return err
	}
	if f.info, err = parseInfo(line); err != nil {
		return err
	}
	f.greeting = line
	if !own || !d.wantsTLS(f.info) || f.stream != net.Conn(f.tcp) {
		return nil
	}
	if f.needsCert = d.probing && f.info.TLSVerify && !d.hasClientCert(); f.needsCert {
		return nil
	}
	timer.Reset(d.timeout)
	return d.secure(ctx, f, b)
}

// wantsTLS reports whether the gateway uses TLS with a backend that sent i.
func (d dialer) wantsTLS(i info) bool {
	if i.TLSRequired {
		return true
	}
	return i.TLSAvailable && d.tls.Backend != nil && !d.tls.Optional
}

// hasClientCert reports whether the gateway has a certificate to present to backends.
func (d dialer) hasClientCert() bool {
	return d.tls.Backend != nil && (len(d.tls.Backend.Certificates) > 0 || d.tls.Backend.GetClientCertificate != nil)
}

// secure upgrades f to TLS.
func (d dialer) secure(ctx context.Context, f *backendConn, b Backend) error {
	cfg := d.backendTLS().Clone()
	if cfg.ServerName == "" {
		cfg.ServerName = b.host()
	}
	client := tls.Client(f.tcp, cfg)
	if err := client.HandshakeContext(ctx); err != nil {
		return fmt.Errorf("TLS with %s: %w", b.NATS, err)
	}
	f.stream, f.lines.from = client, client
	return nil
}

// backendTLS returns the TLS configuration for backends. If none is configured, a probe without credentials accepts any
// certificate: it checks only liveness, and clients do their own verification.
func (d dialer) backendTLS() *tls.Config {
	if d.tls.Backend != nil {
		return certs.Current(d.tls.Backend)
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: d.skipVerify}
}

// refused reports whether the connection was refused, as opposed to timing out.
func refused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }
