package gateway

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"
)

// Config configures a Gateway. Listen and Directory are required.
type Config struct {
	// Listen is the host:port for clients. Port 0 selects a free port.
	Listen    string
	Directory Directory
	Terms     Options
	TLS       TLS
	// Login, if set, adds credentials to a readiness request. A node reports its logs and throttles only to a gateway that
	// logs in, either this way or with the certificate of TLS.Backend.
	Login func(*http.Request) error
	// Advertise lists the host:port of this and other gateways, sent to clients as connect_urls. A client that knows
	// two addresses reconnects at once; with one, it first waits 2 s by default. If Advertise is empty, local clients
	// get two names for this gateway, and other clients none.
	Advertise []string
	// ProbeEvery is the probe interval. The default is 500 ms.
	ProbeEvery time.Duration
	// DialTimeout bounds each step of connecting to a backend: the TCP handshake, its INFO, and the TLS handshake. The
	// default of 1 s leaves time to skip a dead backend within the usual client timeout of 2 s.
	DialTimeout time.Duration
	// Patience is how long a client waits for an available backend. The default is 1.5 s.
	Patience time.Duration
	// HandshakeTimeout bounds the wait for a client's first line. The default is 10 s.
	HandshakeTimeout time.Duration
	// Unacknowledged is the TCP timeout after which an unresponsive peer is disconnected. The default is 30 s.
	Unacknowledged time.Duration
	// DrainTime is the period over which connections are closed at shutdown. The default is 2 s.
	DrainTime time.Duration
	// MaxConnections limits open connections. The default is 10,000.
	MaxConnections int
	// Log defaults to slog.Default.
	Log *slog.Logger
}

// TLS configures TLS termination. With the zero value, TLS between clients and backends is passed through.
type TLS struct {
	// Server makes the gateway terminate and require TLS from clients. It forwards the subject of a client's
	// certificate to backends; see users.Forwarded.
	Server *tls.Config
	// Secret returns the deployment's current secret, which signs that subject. If Secret is nil, brokers
	// accept certificate logins through a gateway that has Server set only if its user forwards logins.
	Secret func() []byte
	// HandshakeFirst starts TLS before the INFO line, like the NATS option handshake_first. If Server is set and
	// Backend is not, it applies only to clients.
	HandshakeFirst bool
	// Backend configures TLS to backends: for all connections if Server is set, and otherwise only for probes.
	Backend *tls.Config
	// Optional also accepts plaintext clients when Server is set, and uses TLS only with backends that require it.
	Optional bool
}

// Terminates reports whether the gateway terminates client TLS.
func (t TLS) Terminates() bool { return t.Server != nil }

// first reports whether backends start TLS before the INFO line.
func (t TLS) first() bool { return t.HandshakeFirst && (t.Backend != nil || !t.Terminates()) }

func (c Config) withDefaults() (Config, error) {
	if c.Listen == "" || c.Directory == nil {
		return c, fmt.Errorf("%w: Listen and Directory are required", ErrConfig)
	}
	c.Terms = c.Terms.withDefaults()
	c.ProbeEvery = cmp.Or(c.ProbeEvery, 500*time.Millisecond)
	c.DialTimeout = cmp.Or(c.DialTimeout, time.Second)
	c.Patience = cmp.Or(c.Patience, 1500*time.Millisecond)
	c.HandshakeTimeout = cmp.Or(c.HandshakeTimeout, 10*time.Second)
	c.Unacknowledged = cmp.Or(c.Unacknowledged, 30*time.Second)
	c.DrainTime = cmp.Or(c.DrainTime, 2*time.Second)
	c.MaxConnections = cmp.Or(c.MaxConnections, 10_000)
	if c.Log == nil {
		c.Log = slog.Default()
	}
	for _, address := range c.Advertise {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return c, fmt.Errorf("%w: advertise: %w", ErrConfig, err)
		}
	}
	switch {
	case c.ProbeEvery < 0 || c.DialTimeout < 0 || c.Terms.DeadAfter < 0 || c.MaxConnections < 0:
		return c, fmt.Errorf("%w: durations and limits must not be negative", ErrConfig)
	case c.Terms.DeadAfter < 2*c.ProbeEvery:
		return c, fmt.Errorf("%w: a backend that is dead after %s must be probed at least every %s, not %s",
			ErrConfig, c.Terms.DeadAfter, c.Terms.DeadAfter/2, c.ProbeEvery)
	}
	return c, nil
}
