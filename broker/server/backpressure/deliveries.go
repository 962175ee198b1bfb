package backpressure

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
	"geomq/broker/server/rpc"
	"geomq/internal/sys/membudget"
)

// resumeTimeout ends the reservation of a JetStream consumer that was resumed, but has nothing to deliver.
const resumeTimeout = 250 * time.Millisecond

// Destination is where the messages for an inbox are buffered. The zero value accepts everything.
type Destination struct {
	*membudget.Receiver
	// These are set if the subscriber is at another broker.
	peers *peers
	inbox string
}

// Reserve is like that of the Receiver, but also waits for the subscriber's broker.
func (d Destination) Reserve(bytes int, w membudget.Waiter) bool {
	if d.peers != nil && d.peers.refuses(d.inbox, time.Now()) {
		d.peers.retry(w)
		return false
	}
	return d.Receiver.Reserve(bytes, w)
}

// retry resumes w after the next announcements.
func (p *peers) retry(w membudget.Waiter) {
	if _, scheduled := p.retrying.LoadOrStore(w, nil); !scheduled {
		time.AfterFunc(announceInterval, func() {
			p.retrying.Delete(w)
			w.Resume()
		})
	}
}

// Destination returns the Destination of an inbox in the logs' account.
func (c *Controller) Destination(inbox string) Destination {
	return c.destination(datadir.AppAccount, inbox)
}

func (c *Controller) destination(account, inbox string) Destination {
	if c == nil || rpc.FromBroker(inbox) || private.CheckConns() != nil { // a relay reserves memory before it pulls
		return Destination{}
	}
	if account == datadir.AppAccount {
		account, inbox = c.cfg.Locate(inbox)
	}
	if bound := c.cfg.Budget.Bound(inbox); bound != nil {
		return Destination{Receiver: bound}
	}
	conn, found := c.recipient(account, inbox)
	switch {
	case !found:
		return Destination{}
	case conn.Kind() == server.ROUTER:
		return Destination{c.receiverOf(conn), &c.peers, inbox}
	}
	return Destination{Receiver: c.receiverOf(conn)}
}

func (c *Controller) recipient(name, inbox string) (private.Conn, bool) {
	account, err := c.cfg.Server().LookupAccount(name)
	if err != nil {
		return private.Conn{}, false
	}
	cached, ok := c.listeners.Load(account)
	if !ok {
		listeners, _ := private.ListenersOf(account) // after an error, they find no recipient
		cached = &listeners
		c.listeners.Store(account, cached)
	}
	return cached.(*private.Listeners).Recipient(inbox)
}

// receiverOf returns nil for the node's own connections.
func (c *Controller) receiverOf(conn private.Conn) *membudget.Receiver {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, known := c.receivers[conn]
	if known {
		return r
	}
	isApplication := roleOf(conn) == application
	if isApplication {
		_, _, socket := conn.Identity()
		c.cfg.Budget.LimitSocket(socket)
	}
	if isApplication || conn.Kind() == server.ROUTER {
		r = c.cfg.Budget.Deliveries.NewReceiver(conn.Backlog)
	}
	c.receivers[conn] = r
	return r
}

// ReadAhead returns the bytes that one of several readers may buffer, at most limit.
func (c *Controller) ReadAhead(readers, limit int) int {
	if c == nil {
		return limit
	}
	return int(min(max(c.cfg.Budget.ReadAhead.Size()/int64(max(readers, 1)), 4<<10), int64(limit)))
}

// delivered counts a delivery of a JetStream consumer, and reports whether there is room for another of that size. The
// server has no hook before a consumer reads a message.
func (c *Controller) delivered(consumer private.PacedConsumer, account, inbox string, bytes int) bool {
	to := c.destination(account, inbox)
	to.Sending(bytes)
	if previous, ok := c.resumed.Load(consumer); ok {
		previous.(*reservation).release()
	}
	if to.Receiver == nil {
		return true
	}
	if !to.Reserve(bytes, &reservation{c, consumer, to, bytes}) {
		return false
	}
	to.Release(bytes)
	return true
}

// reservation is the memory for the next message of a JetStream consumer that is held back.
type reservation struct {
	controller *Controller
	consumer   private.PacedConsumer
	to         Destination
	bytes      int
}

// Resume implements membudget.Waiter.
func (r *reservation) Resume() {
	if !r.to.Reserve(r.bytes, r) {
		return
	}
	if _, duplicate := r.controller.resumed.LoadOrStore(r.consumer, r); duplicate {
		r.to.Release(r.bytes)
	}
	time.AfterFunc(resumeTimeout, r.release)
	r.consumer.Release()
}

func (r *reservation) release() {
	if r.controller.resumed.CompareAndDelete(r.consumer, r) {
		r.to.Release(r.bytes)
	}
}
