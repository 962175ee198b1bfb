package natslink

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/mirror"
)

const (
	querySubject  = "geomq.ask"
	notifySubject = "geomq.tell"
	putSubject    = "geomq.put."
	// redialDelay is how long a failed dial is cached, since many links query a region at the same time.
	redialDelay = 300 * time.Millisecond
	// defaultRequestTimeout limits a request whose context has no deadline.
	defaultRequestTimeout = 30 * time.Second
)

// queryConn is the persistent connection for the requests to one region.
type queryConn struct {
	mu      sync.Mutex // guards the fields below
	nc      *nats.Conn
	address string        // address that nc is connected to
	dialing chan struct{} // closed when the dial completes; nil if none is in progress
	dialled time.Time     // when the last dial completed
	err     error         // its result
}

// Ask implements mirror.Querier. It sends a query to any source of region to, or to a specific node. All requests to one
// destination share a connection, which is closed when a request times out, because a partition has no other symptom.
func (d *Dialer) Ask(ctx context.Context, to geo.Region, request []byte) ([]byte, error) {
	return d.request(ctx, to, &nats.Msg{Subject: d.subject(querySubject, to), Data: request})
}

// Notify sends a notification to all nodes of region to, or to one node, and returns the first reply. It uses the
// connection of Ask.
func (d *Dialer) Notify(ctx context.Context, to geo.Region, data []byte) ([]byte, error) {
	return d.request(ctx, to, &nats.Msg{Subject: d.subject(notifySubject, to), Data: data})
}

// Put forwards a client's message to one node of region to and returns the reply. It uses the connection of Ask.
func (d *Dialer) Put(ctx context.Context, to geo.Region, m *nats.Msg) ([]byte, error) {
	return d.request(ctx, to, &nats.Msg{Subject: putSubject + m.Subject, Header: m.Header, Data: m.Data})
}

// request tries a region's next broker if one has no responder: among brokers that do not form a cluster, only one
// serves.
func (d *Dialer) request(ctx context.Context, to geo.Region, request *nats.Msg) ([]byte, error) {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultRequestTimeout)
		defer cancel()
	}
	a := d.queryConn(to)
	for tries := len(d.Addresses(to)); ; tries-- {
		nc, waited, err := a.connect(ctx, d, to)
		if err != nil {
			return nil, err
		}
		sent := time.Now()
		answer, err := nc.RequestMsgWithContext(ctx, request)
		if err == nil {
			if strings.HasPrefix(request.Subject, notifySubject) { // other handlers may wait for a disk or an entry
				d.pathTo(to).addLatency(time.Since(sent))
			}
			return answer.Data, nil
		}
		if errors.Is(err, nats.ErrNoResponders) {
			if tries > 1 {
				d.avoid(a.leave(nc))
				continue
			}
			// The only address may be a load balancer's, which now leads to a new master.
			if request.Subject == querySubject && a.age() >= avoidPeriod {
				a.discard(nc)
			}
			return nil, fmt.Errorf("query %s: %w", to, mirror.ErrNoSource)
		}
		// If the caller has cancelled, or dialling has used up part of the timeout, the error says nothing about the
		// connection. Closing it would fail the other requests in flight.
		if !waited && !errors.Is(err, context.Canceled) {
			d.avoid(a.leave(nc))
		}
		return nil, fmt.Errorf("query %s: %w", to, err)
	}
}

// avoidPeriod is how long a broker that did not respond for its region is tried after the others.
const avoidPeriod = 5 * time.Second

// avoid records that a broker did not answer for its region. Dialling a frozen broker again would use up the timeout of the
// next request.
func (d *Dialer) avoid(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.avoided == nil {
		d.avoided = map[string]time.Time{}
	}
	d.avoided[address] = time.Now()
}

// order shuffles addresses and moves those that recently failed to the end.
func (d *Dialer) order(addresses []string) []string {
	shuffled := make([]string, len(addresses))
	for i, at := range rand.Perm(len(addresses)) {
		shuffled[i] = addresses[at]
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	slices.SortStableFunc(shuffled, func(a, b string) int { return d.failedAt(a).Compare(d.failedAt(b)) })
	return shuffled
}

// failedAt returns when an address last failed, or the zero time if that was longer than avoidPeriod ago.
func (d *Dialer) failedAt(address string) time.Time {
	if at := d.avoided[address]; time.Since(at) < avoidPeriod {
		return at
	}
	return time.Time{}
}

// Close closes the request connections; sessions have their own. No requests may follow.
func (d *Dialer) Close() {
	d.mu.Lock()
	asked := d.conns
	d.conns, d.closed = nil, true
	d.mu.Unlock()
	d.dialling.Wait()
	for _, a := range asked {
		a.discard(nil)
	}
}

func (d *Dialer) queryConn(to geo.Region) *queryConn {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.conns == nil {
		d.conns = map[geo.Region]*queryConn{}
	}
	if d.conns[to] == nil {
		d.conns[to] = &queryConn{}
	}
	return d.conns[to]
}

// connect returns the connection and whether it had to wait for it. If ctx expires, the dial continues for later
// requests, because on a slow path it takes longer than a request's timeout.
func (c *queryConn) connect(ctx context.Context, d *Dialer, to geo.Region) (nc *nats.Conn, waited bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nc != nil && !c.nc.IsClosed() {
		return c.nc, false, nil
	}
	if c.dialing == nil {
		if c.err != nil && time.Since(c.dialled) < redialDelay {
			return nil, false, c.err
		}
		c.dialing = make(chan struct{})
		d.dialling.Go(func() { c.dial(d, to) })
	}
	dialing := c.dialing
	c.mu.Unlock()
	select {
	case <-dialing:
	case <-ctx.Done():
	}
	c.mu.Lock()
	switch {
	case c.nc != nil:
		return c.nc, true, nil
	case c.dialing == dialing:
		return nil, true, fmt.Errorf("connect to %s: %w", to, context.Cause(ctx))
	case c.err == nil: // another request has given the new connection up
		return nil, true, fmt.Errorf("connect to %s: %w", to, nats.ErrConnectionClosed)
	}
	return nil, true, c.err
}

// dial connects to the first of the region's brokers that responds.
func (c *queryConn) dial(d *Dialer, to geo.Region) {
	addresses := d.Addresses(to)
	err := errUnreachable(to)
	var nc *nats.Conn
	var address string
	for _, address = range d.order(addresses) {
		if d.isClosed() {
			break
		}
		if nc, err = d.connect(context.Background(), to, address); err == nil {
			break
		}
		d.avoid(address)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nc = nc
	c.address = address
	c.err = err
	c.dialled = time.Now()
	if len(addresses) == 0 {
		c.dialled = time.Time{} // nothing was tried, and gossip may know an address by the next request
	}
	close(c.dialing)
	c.dialing = nil
}

func (d *Dialer) isClosed() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.closed
}

// age returns the time since the last dial.
func (c *queryConn) age() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.dialled)
}

// leave closes nc and returns its address, or "" if another connection has replaced it.
func (c *queryConn) leave(nc *nats.Conn) (address string) {
	c.mu.Lock()
	if c.nc == nc {
		address = c.address
	}
	c.mu.Unlock()
	c.discard(nc)
	return address
}

// discard closes nc unless another connection has replaced it. If nc is nil, it closes any connection.
func (c *queryConn) discard(nc *nats.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nc != nil && (nc == nil || c.nc == nc) {
		c.nc.Close()
		c.nc = nil
	}
}
