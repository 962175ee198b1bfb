// Package backpressure keeps the buffers of a broker's server within a node's memory budget.
//
// A [Controller] maps inboxes to the accounts of their connections, in which senders reserve memory (deliveries.go). It also
// samples the server's queues. While too many publishes wait, it reads slowly from producers (producers.go). If too much
// waits for clients nevertheless, as for core subscribers, it disconnects those with the largest backlogs. The brokers of a
// cluster tell each other what to slow down (peers.go). docs/design/memory.md explains the design.
//
// Routes, links and the node's own connections are never read slowly or disconnected. A nil Controller limits nothing.
package backpressure

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/server/private"
	"geomq/internal/sys"
	"geomq/internal/sys/membudget"
)

// refreshInterval is how often a busy Controller looks for new streams.
const refreshInterval = 250 * time.Millisecond

// Config configures a Controller.
type Config struct {
	Name   string // of the broker
	Budget *membudget.Budget
	Server func() *server.Server // returns the running server
	// Locate returns the account and the subject at which an inbox of the logs' account is subscribed.
	Locate func(inbox string) (account, subject string)
	// Queued returns the size of the publishes that wait outside the server. It may be nil.
	Queued func() int64
	// Stalled reports whether the broker's disk blocks. It may be nil.
	Stalled func() bool
	Log     *slog.Logger
}

// Controller applies a budget to a broker. It is safe for concurrent use.
type Controller struct {
	cfg     Config
	peers   peers
	stop    context.CancelFunc
	running sync.WaitGroup

	listeners sync.Map // has a *private.Listeners for each *server.Account
	resumed   sync.Map // has a *reservation for each private.PacedConsumer that may send a message

	mu        sync.Mutex // guards receivers
	receivers map[private.Conn]*membudget.Receiver

	// These belong to the goroutine of run.
	queues      private.Queues
	producers   producers
	refreshedAt time.Time
	closing     map[private.Conn]bool // disconnected, but still listed by the server
}

// New returns a Controller, or nil if there is no budget.
func New(cfg Config) *Controller {
	if cfg.Budget == nil {
		return nil
	}
	c := &Controller{cfg: cfg, stop: func() {}, receivers: map[private.Conn]*membudget.Receiver{}}
	c.queues.Delivered = c.delivered
	c.producers.events = &cfg.Budget.Events
	c.producers.credit.exhausted = sys.NewSignal()
	c.producers.restore = map[private.Conn]func(){}
	c.peers.name = cfg.Name
	return c
}

// Start runs the Controller and the budget's pools until Close. system is a connection in the system account.
func (c *Controller) Start(ctx context.Context, system *nats.Conn) error {
	if c == nil {
		return nil
	}
	if err := private.CheckConns(); err != nil {
		return err
	}
	if err := c.peers.listen(system); err != nil {
		return err
	}
	ctx, c.stop = context.WithCancel(context.WithoutCancel(ctx))
	c.running.Go(func() { c.cfg.Budget.Run(ctx) })
	c.running.Go(func() { c.run(ctx) })
	return nil
}

// Close stops the Controller, and waits for that.
func (c *Controller) Close() {
	if c != nil {
		c.stop()
		c.running.Wait()
	}
}

// run samples the server while the process allocates memory. An idle node does not pay for its streams and connections.
func (c *Controller) run(ctx context.Context) {
	defer c.queues.Close()
	defer func() { c.producers.grant(math.MaxInt64, time.Now()) }()
	task := sys.Task{Name: "keep the broker within its memory budget"}
	// At 1 GB/s, buffers grow by a tenth of the budget in this time.
	idleInterval := min(time.Duration(c.cfg.Budget.Bytes()/10), time.Second)
	allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	var sampledAt uint64 // the value of allocated
	var busyUntil time.Time
	var pressed bool
	for interval := idleInterval; ; {
		select {
		case <-time.After(interval):
		case <-c.producers.credit.exhausted:
			pressed = true
		case <-ctx.Done():
			return
		}
		now := time.Now()
		metrics.Read(allocated)
		grown := allocated[0].Value.Uint64()-sampledAt > uint64(c.cfg.Budget.Publishes()/8)
		if grown || pressed || c.peers.full(now) {
			sampledAt = allocated[0].Value.Uint64()
			busyUntil = now.Add(2 * idleInterval)
			var err error
			pressed, err = c.sample(now)
			task.Report(ctx, err)
		}
		switch {
		case pressed:
			interval = 5 * time.Millisecond
		case now.Before(busyUntil):
			interval = idleInterval / 10
		default:
			interval = idleInterval
		}
	}
}

// role is the way in which a connection is treated.
type role int

const (
	application role = iota
	// listener is a connection on which the node acts for applications. It may be read slowly, but is never closed.
	listener
	// internal is a route or a connection of the broker itself. Its backlog mostly consists of publishes.
	internal
	// link is bounded by its credit.
	link
	closed
)

func roleOf(conn private.Conn) role {
	user, name, socket := conn.Identity()
	switch {
	case conn.IsClosed():
		return closed
	case conn.Kind() == server.ROUTER, user == access.Agent, user == access.System:
		return internal
	case socket == nil: // only the broker connects within the process
		return closed
	case user == access.Link:
		return link
	case strings.HasPrefix(name, "geomq RocketMQ") && isLocal(socket):
		return listener
	}
	return application
}

func isLocal(socket *net.TCPConn) bool {
	remote := socket.RemoteAddr().(*net.TCPAddr).IP
	return remote.IsLoopback() || remote.Equal(socket.LocalAddr().(*net.TCPAddr).IP)
}

// backlog is the number of bytes that wait for a client.
type backlog struct {
	conn  private.Conn
	bytes int64
}

// sample measures the server's buffers and reacts to them. It reports whether anything is being slowed down.
func (c *Controller) sample(now time.Time) (pressed bool, err error) {
	s := c.cfg.Server()
	conns, err := private.Conns(s)
	if err == nil && now.Sub(c.refreshedAt) > refreshInterval {
		err = c.refresh(s, now)
	}
	publishes := c.queues.Publishes()
	if c.cfg.Queued != nil {
		publishes += c.cfg.Queued()
	}
	var clients []private.Conn
	var backlogs []backlog
	closing := map[private.Conn]bool{}
	for _, conn := range conns {
		pending, _ := conn.Backlog()
		role := roleOf(conn)
		switch {
		case c.closing[conn]:
			closing[conn] = true
		case role == internal:
			publishes += pending
		case role == application && pending > 0:
			backlogs = append(backlogs, backlog{conn, pending})
		}
		if conn.Kind() == server.CLIENT && (role == application || role == listener) {
			clients = append(clients, conn)
		}
	}
	c.closing = closing

	state := c.limitBacklogs(backlogs, now)
	full := publishes > c.cfg.Budget.Publishes()
	// The other brokers continue without one whose disk is stalled.
	state.Publishes = full && (c.cfg.Stalled == nil || !c.cfg.Stalled())
	if s.NumRoutes() > 0 {
		c.peers.announce(state, now)
	}
	c.producers.meter(clients, now)
	if full || c.peers.full(now) {
		c.producers.grant(0, now)
		return true, err
	}
	c.producers.grant(c.cfg.Budget.Publishes()/4, now)
	return state.isSet(), err
}

func (c *Controller) refresh(s *server.Server, now time.Time) error {
	c.listeners.Clear()
	c.mu.Lock()
	maps.DeleteFunc(c.receivers, func(conn private.Conn, _ *membudget.Receiver) bool {
		return roleOf(conn) == closed
	})
	c.mu.Unlock()
	err := c.queues.Refresh(s)
	if err == nil {
		c.refreshedAt = now
	}
	return err
}

// limitBacklogs handles the messages that reach clients without a reservation: those of core NATS, and those from other
// brokers. It returns what those brokers must hold back.
func (c *Controller) limitBacklogs(backlogs []backlog, now time.Time) (state pressure) {
	var total int64
	for _, b := range backlogs {
		total += b.bytes
	}
	share := c.cfg.Budget.Deliveries.Size()
	if total < share/4 {
		return state
	}
	state.Deliveries = total > share
	slices.SortFunc(backlogs, func(a, b backlog) int { return cmp.Compare(b.bytes, a.bytes) })
	for _, b := range backlogs {
		if total > c.cfg.Budget.MaxBacklog() {
			c.disconnect(b, now)
			total -= b.bytes
			continue
		}
		if b.bytes < membudget.MinWindow {
			break
		}
		if state.Deliveries {
			b.conn.StallPublishers()
		}
		state.Inboxes = append(state.Inboxes, b.conn.Subjects(maxInboxes-len(state.Inboxes))...)
	}
	return state
}

// disconnect closes a client's socket. The server's own method would keep the backlog until it is written or times out.
func (c *Controller) disconnect(b backlog, now time.Time) {
	user, name, socket := b.conn.Identity()
	if socket == nil {
		return
	}
	c.closing[b.conn] = true
	_ = socket.SetLinger(0) // like Close, it fails only if the socket is closed
	_ = socket.Close()
	client := fmt.Sprintf("%s (name %.100q, user %.100q)", socket.RemoteAddr(), name, user)
	c.cfg.Budget.Events.Disconnects.Add(1)
	c.cfg.Budget.Events.LastDisconnect.Store(&membudget.Disconnect{Client: client, At: now})
	c.cfg.Log.Warn("disconnected a slow client to stay within the memory budget; make it read faster, or give the node more memory",
		"address", socket.RemoteAddr().String(), "name", name, "user", user, "backlog_bytes", b.bytes)
}
