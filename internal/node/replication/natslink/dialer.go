package natslink

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/embedded"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/wan"
	"geomq/mirror"
)

// Dialer opens sessions to other regions and sends them queries. It is safe for concurrent use.
type Dialer struct {
	// Name identifies this node to the server, for example "eu-west-1".
	Name string
	// User and Password are the link credentials of all regions. The password may change.
	User     string
	Password func() string
	// TLS configures encryption; nil disables it.
	TLS *tls.Config
	// Plaintext, if set, lets the dialer fall back to plaintext when TLS fails for a reason other than the network. It
	// is called for each connection, with nil if TLS worked and the TLS error otherwise.
	Plaintext func(address string, why error)
	// Refused, if set, is called with the error of a failed connection to a broker.
	Refused func(address string, err error)
	// Region maps a region or node name to its region. The peer must not present another region's certificate. If
	// Region is nil, any certificate is accepted.
	Region func(geo.Region) geo.Region
	// Addresses lists the brokers of a region, or of a node, as host:port or URL.
	Addresses func(geo.Region) []string
	// Nodes reports whether a name is a specific node rather than a region. If it is nil, all names are regions.
	Nodes func(geo.Region) bool
	// WantsBBR, if set, reports whether new connections select BBR.
	WantsBBR func() bool

	dialling sync.WaitGroup // background dials of request connections

	mu      sync.Mutex // guards the fields below
	conns   map[geo.Region]*queryConn
	paths   map[geo.Region]*path
	avoided map[string]time.Time // when a broker last failed to respond for its region
	closed  bool
}

// subject returns the subject for base at a region or a specific node.
func (d *Dialer) subject(base string, to geo.Region) string {
	if d.Nodes != nil && d.Nodes(to) {
		return base + "." + string(to)
	}
	return base
}

// Dial connects to any broker of region to and sends hello to its sources.
func (d *Dialer) Dial(ctx context.Context, to geo.Region, hello []byte) (mirror.Conn, error) {
	addresses := d.Addresses(to)
	if len(addresses) == 0 {
		return nil, errUnreachable(to)
	}
	var lastErr error
	for _, address := range d.order(addresses) {
		nc, err := d.connect(ctx, to, address)
		if err != nil {
			d.avoid(address)
			lastErr = fmt.Errorf("connect to %s in %s: %w", address, to, err)
			continue
		}
		return begin(nc, d.subject(openSubject, to), hello, func() { d.avoid(address) })
	}
	return nil, lastErr
}

// errUnreachable returns the error for a region of which gossip knows no node: it is down, partitioned, or has never
// joined.
func errUnreachable(to geo.Region) error {
	return fmt.Errorf("no node of region %s is reachable: start one, or check the network; if none ever was, check gossip.join in both regions", to)
}

// connectTimeout, plus the time for the network, limits the TCP handshake, and again the rest of the handshake.
const connectTimeout = 2 * time.Second

func (d *Dialer) connect(ctx context.Context, to geo.Region, address string) (*nats.Conn, error) {
	return d.connectWithMTU(ctx, to, address, d.Path(to).MTU)
}

func (d *Dialer) connectWithMTU(ctx context.Context, to geo.Region, address string, mtu int) (*nats.Conn, error) {
	secure := d.TLS
	if d.Region != nil {
		secure = certs.ForRegion(d.TLS, d.Region(to))
	}
	nc, err := d.connectNATS(ctx, to, address, mtu, secure)
	if err != nil && d.Refused != nil {
		d.Refused(address, err)
	}
	if d.Plaintext == nil {
		return nc, err
	}
	if err != nil {
		tlsFailed := errors.Is(err, nats.ErrSecureConnWanted) || certs.Refused(err)
		if !tlsFailed {
			return nc, err
		}
		plain, plainErr := d.connectNATS(ctx, to, address, mtu, nil)
		if plainErr != nil {
			return nil, err
		}
		nc = plain
	}
	d.Plaintext(address, err)
	return nc, nil
}

func (d *Dialer) connectNATS(ctx context.Context, to geo.Region, address string, mtu int, secure *tls.Config) (*nats.Conn, error) {
	latency := d.Path(to).Latency
	timeout := connectTimeout + wan.HandshakeRoundTrips*latency
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline))
	}
	if timeout <= 0 {
		return nil, context.DeadlineExceeded
	}
	s := &socket{path: d.pathTo(to), timeout: min(timeout, connectTimeout+latency), mtu: mtu, bbr: d.WantsBBR != nil && d.WantsBBR()}
	nc, err := nats.Connect(address, nats.SetCustomDialer(s), embedded.Secure(secure), nats.Name("geomq link "+d.Name), nats.UserInfo(d.User, d.Password()),
		nats.Timeout(timeout), nats.FlusherTimeout(writeTimeout), nats.NoReconnect(), nats.SyncQueueLen(sinkQueueLen), nats.DontRandomize(), nats.IgnoreDiscoveredServers(),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})) // errors are returned by Receive
	if err != nil {
		return nil, err
	}
	s.broker = nc.ConnectedServerName()
	s.id, _ = nc.GetClientID() // fails only if the connection is closed already
	s.path.add(s)
	return nc, nil
}

// begin sends the hello and then measures the round trip, so that the reply is already on its way.
func begin(nc *nats.Conn, subject string, hello []byte, unanswered func()) (mirror.Conn, error) {
	token := newToken()
	inbox := prefix + token + toSink
	c, err := open(nc, inbox, prefix+token+toSource, true)
	if err != nil {
		nc.Close()
		return nil, err
	}
	c.unanswered = unanswered
	c.socket = nc.Opts.CustomDialer.(*socket)
	if err := nc.PublishRequest(subject, inbox, hello); err != nil {
		c.Close()
		return nil, fmt.Errorf("request a session: %w", err)
	}
	url := nc.ConnectedUrlRedacted() // not available once the connection is closed
	if c.trip, err = nc.RTT(); err != nil {
		c.Close()
		return nil, fmt.Errorf("measure the round trip to %s: %w", url, err)
	}
	c.socket.path.addLatency(c.trip)
	return c, nil
}
