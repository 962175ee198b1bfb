package natslink

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/mirror"
)

// Dialer opens sessions into other regions and asks them where logs stand. It is
// safe for concurrent use.
type Dialer struct {
	// Name is shown by the server dialled, e.g. "eu-west-1".
	Name string
	// User and Password are those of links in every region; the latter may change.
	User     string
	Password func() string
	// TLS is how connections are encrypted; nil: not.
	TLS *tls.Config
	// Clear, if set, has the dialer go on without TLS where that fails for other reasons than
	// the network. It is told of each attempt at a broker: nil where TLS has worked, else why not.
	Clear func(address string, why error)
	// Refused, if set, is told why a broker that was reached wasn't connected to.
	Refused func(address string, err error)
	// Region is where a name belongs, a region's or a node's: who answers for it has no certificate of another
	// one. nil: any will do.
	Region func(geo.Region) geo.Region
	// Addresses lists the brokers of a region, or of a node, as host:port or URL.
	Addresses func(geo.Region) []string
	// Nodes tells whether a name is a node's: then that node is meant, and not whoever
	// serves in a region. nil: none is.
	Nodes func(geo.Region) bool

	dialling sync.WaitGroup // connections to ask by

	mu     sync.Mutex // guards what follows
	asked  map[geo.Region]*asking
	mute   map[string]time.Time // when a broker had nobody who answers for its region
	closed bool
}

// subject is where a region, or a node by itself, takes what is sent to base.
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
		return nil, unheard(to)
	}
	var lost error
	for _, address := range d.order(addresses) {
		nc, err := d.connect(ctx, to, address)
		if err != nil {
			d.avoid(address)
			lost = fmt.Errorf("connect to %s in %s: %w", address, to, err)
			continue
		}
		return begin(nc, d.subject(openSubject, to), hello, func() { d.avoid(address) })
	}
	return nil, lost
}

// unheard says that gossip knows no node of a region: it is down or cut off, or has never joined.
func unheard(to geo.Region) error {
	return fmt.Errorf("no node of region %s is heard: start one, or look at the path to it; if none ever was, check gossip.join there and here", to)
}

func (d *Dialer) connect(ctx context.Context, to geo.Region, address string) (*nats.Conn, error) {
	timeout := 2 * time.Second
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline))
	}
	if timeout <= 0 {
		return nil, context.DeadlineExceeded
	}
	secure := d.TLS
	if d.Region != nil {
		secure = certs.Towards(d.TLS, d.Region(to))
	}
	nc, err := d.speak(address, timeout, secure)
	if err != nil && d.Refused != nil {
		d.Refused(address, err)
	}
	if d.Clear == nil || err != nil && !errors.Is(err, nats.ErrSecureConnWanted) && !certs.Refused(err) {
		return nc, err
	}
	if err != nil {
		clear, failed := d.speak(address, timeout, nil)
		if failed != nil {
			return nil, err
		}
		nc = clear
	}
	d.Clear(address, err)
	return nc, nil
}

func (d *Dialer) speak(address string, timeout time.Duration, secure *tls.Config) (*nats.Conn, error) {
	return nats.Connect(address, nats.SetCustomDialer(&counting{timeout: timeout}), broker.Secure(secure), nats.Name("geomq link "+d.Name), nats.UserInfo(d.User, d.Password()),
		nats.Timeout(timeout), nats.FlusherTimeout(writePatience), nats.NoReconnect(), nats.SyncQueueLen(queued), nats.DontRandomize(), nats.IgnoreDiscoveredServers(),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})) // errors come back from Receive
}

// begin times the way behind the hello, so that the answer is on its way already.
func begin(nc *nats.Conn, subject string, hello []byte, unanswered func()) (mirror.Conn, error) {
	token := uuid.NewString()
	inbox := prefix + token + toSink
	c, err := open(nc, inbox, prefix+token+toSource, true)
	if err != nil {
		nc.Close()
		return nil, err
	}
	c.unanswered, c.path = unanswered, nc.Opts.CustomDialer.(*counting)
	if err := nc.PublishRequest(subject, inbox, hello); err != nil {
		c.Close()
		return nil, fmt.Errorf("ask for a session: %w", err)
	}
	url := nc.ConnectedUrlRedacted() // which a closed connection doesn't tell
	if c.trip, err = nc.RTT(); err != nil {
		c.Close()
		return nil, fmt.Errorf("measure the round trip to %s: %w", url, err)
	}
	return c, nil
}
