package rocketmq

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/batch"
	"geomq/geo/entry"
	"geomq/geo/gossip"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/geo/users"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/sys"
	"geomq/internal/sys/membudget"
)

// Node is the node in which a Server runs. Its methods must be safe for concurrent use.
type Node interface {
	// Config returns the running configuration.
	Config() *configs.Config
	// Started reports whether the node has learned the states of regions, and serves requests.
	Started() bool
	// Ready returns an error if clients should use another node of the region.
	Ready() error
	// Announce sets the address that gossip shows for this node's listener, or "" while it does not serve.
	Announce(address string)
	Nodes() []gossip.Node
	States() states.Table
	// Drained reports whether a drain has closed the region's logs.
	Drained() bool
	// Refusal returns why a region does not accept the publishes to a log, or "".
	Refusal(geo.Region, *configs.Log) string
	// Silent returns the regions that do not answer.
	Silent() []geo.Region
	// Successor returns the region that would take over for a region now, or "".
	Successor(region geo.Region) geo.Region
	// Forward sends a request to a node of another region, and returns the reply.
	Forward(ctx context.Context, to geo.Region, m *nats.Msg) ([]byte, error)
	Spread(log configs.Log, origin geo.Region) geo.Spread
	// Queues returns all queues that a log has had in an origin, as logs.Generation does, or nil if they are not known yet.
	Queues(log configs.Log, origin geo.Region) []geo.Queue
	// FormerOrigins returns the regions that no longer write a log, and whose messages this node still has.
	FormerOrigins(log configs.Log) []geo.Region
	// Definitions returns the consumer groups, and Groups their progress.
	Definitions() []*group.Definition
	Groups(ctx context.Context) ([]api.Group, error)
	// Login returns how to connect to the node's broker as a user, or without credentials if user is empty.
	Login(user string) (url string, options []nats.Option)
	// Publish stores messages with the rights of a team, or with all rights if it is empty, as publish.Splitter.Publish does.
	Publish(team string, messages []batch.Message, done func([]batch.Result)) (abandon func())
	// BindInbox returns a new inbox for a pull request of a team, or of a user without one. Until unbind is called, the broker may pass its
	// messages to receive instead of its subscription. receive must not block, and must not keep header or body.
	BindInbox(team string, receive func(subject, reply string, header, body []byte)) (inbox string, unbind func())
	// Acknowledge is like a message to group.AckBatchSubject, whatever the rights of any user.
	Acknowledge(stream, consumer string, replies []byte)
	// Conn returns the node's own connection to its broker.
	Conn() *nats.Conn
	// Team returns the current rights of a user, or nil if the user has all rights.
	Team(user string) *users.Team
	// Entry reads an entry of a log, whatever the rights of any user.
	Entry(ctx context.Context, log geo.CommitLog, offset geo.Offset) (entry.Entry, error)
}

// Config configures a Server.
type Config struct {
	Listen string
	// Advertise is the address that clients dial. If it is empty, it is the listener's.
	Advertise string
	// TLS is nil without TLS. With OptionalTLS, clients may also connect without it.
	TLS         *tls.Config
	OptionalTLS bool
	Node        Node
	Commits     *Commits
	Admin       Admin
	Memory      *membudget.Budget // nil without a limit
	Log         *slog.Logger
}

// Server accepts RocketMQ clients.
type Server struct {
	cfg      Config
	listener net.Listener
	region   geo.Region
	routes   routes
	failures *failureCounts
	absence  absence
	// pullGroups is locked after a consumer, and before a connection.
	pullGroups pullGroups
	traffic    traffic
	drain      drainTimer
	diversions diversions

	stage    atomic.Int32
	routedAt atomic.Int64 // when receivesSends was last true, in Unix nanoseconds
	// stop cancels stopping, which ends Run. stopped is closed when Run has returned.
	stopping context.Context
	stop     context.CancelFunc
	stopped  chan struct{}

	// connections counts the open connections. received and unsent are the bytes that count towards maxBuffered.
	connections, received, unsent atomic.Int64
	refusedAt                     atomic.Int64 // when a refused connection was last logged, in Unix seconds
	tasks                         sync.WaitGroup

	mu       sync.Mutex
	closed   bool                // Run is waiting for the tasks
	sessions map[string]*session // by user
	clients  map[string]*conn    // by reply address
	active   map[*conn]bool      // the connections that have a session
	// pulls is cancelled and replaced when waiting pulls must return.
	pulls       context.Context
	cancelPulls context.CancelFunc
}

// Listen opens the server's port. Clients are served once Run is called.
func Listen(cfg Config) (*Server, error) {
	listener, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return nil, err
	}
	if cfg.Advertise == "" {
		cfg.Advertise = listener.Addr().String()
	}
	s := &Server{
		cfg: cfg, listener: listener, region: cfg.Node.Config().Region, failures: &cfg.Commits.failures,
		sessions: map[string]*session{}, clients: map[string]*conn{}, active: map[*conn]bool{}, stopped: make(chan struct{}),
	}
	s.stopping, s.stop = context.WithCancel(context.Background())
	s.pulls, s.cancelPulls = context.WithCancel(context.Background())
	return s, nil
}

// Addr returns the address that clients dial.
func (s *Server) Addr() string { return s.cfg.Advertise }

// Members returns the clients that have subscribed to a geomq group, or that commit offsets under its name.
func (s *Server) Members(group string) (members []api.Member) {
	for _, c := range registered(s) {
		info := c.presence.get()
		if info.consumes(group) {
			members = append(members, api.Member{
				Protocol: api.ProtocolRocketMQ, Name: info.id, User: c.session.user, Address: c.remote.String(), Library: info.language, Since: c.opened,
			})
		}
	}
	return members
}

// Close closes the port. It is needed only if Run is not called.
func (s *Server) Close() { _ = s.listener.Close() }

// Run serves clients until ctx is cancelled or Shutdown is called, and returns after their connections are closed.
func (s *Server) Run(ctx context.Context) {
	defer close(s.stopped)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.stopping, cancel)()
	defer context.AfterFunc(ctx, s.Close)()
	s.tasks.Go(func() { s.watch(ctx) })
	s.servePeers(ctx)
	s.tasks.Go(func() { s.cfg.Commits.load(ctx) })
	for {
		socket, err := s.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			break
		}
		switch {
		case err != nil:
			s.logRefusal("", err)
			sys.Sleep(ctx, 50*time.Millisecond)
		case s.connections.Load() >= maxConnections:
			s.logRefusal(socket.RemoteAddr().String(), errors.New("the listener has reached its limit of connections"))
			_ = socket.Close()
		default:
			s.connections.Add(1)
			s.tasks.Go(func() {
				defer s.connections.Add(-1)
				s.serve(ctx, socket)
			})
		}
	}
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.tasks.Wait()
	for _, one := range s.sessions {
		one.close()
	}
}

// beginTask adds a task to s.tasks, unless Run is returning.
func (s *Server) beginTask() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.tasks.Add(1)
	}
	return !s.closed
}

// logRefusal logs why a connection was refused or closed, at most once a minute.
func (s *Server) logRefusal(address string, err error) {
	if now, last := time.Now().Unix(), s.refusedAt.Load(); now-last >= 60 && s.refusedAt.CompareAndSwap(last, now) {
		s.cfg.Log.Warn("a RocketMQ client was refused", "address", address, "reason", err)
	}
}

// watch announces the listener while the node is ready, and keeps the routes current.
func (s *Server) watch(ctx context.Context) {
	node := s.cfg.Node
	if !sys.Poll(ctx, 20*time.Millisecond, node.Started) {
		return
	}
	for {
		if node.Ready() == nil && s.stage.Load() == serving {
			node.Announce(s.Addr())
		} else {
			node.Announce("")
		}
		s.updateRoutes()
		s.absence.update(node, s.routes.listeners())
		s.traffic.sample(time.Now())
		if !sys.Tick(ctx, 250*time.Millisecond) {
			return
		}
	}
}

func (s *Server) updateRoutes() {
	wasRouted := s.isRouted()
	s.routes.update(s.cfg.Node.Nodes())
	if s.receivesSends() {
		s.routedAt.Store(time.Now().UnixNano())
	}
	if wasRouted && !s.isRouted() {
		s.wakePulls()
	}
}

// session returns the session of a user, and opens it if necessary.
func (s *Server) session(ctx context.Context, user string) (*session, error) {
	s.mu.Lock()
	one := s.sessions[user]
	if one == nil {
		one = &session{server: s, user: user, members: map[memberKey]*member{}}
		s.sessions[user] = one
	}
	s.mu.Unlock()
	return one, one.open(ctx)
}

// register makes c the receiver of the replies to a client ID of its user, unless c has another ID.
func (s *Server) register(c *conn, id string) {
	address := c.session.replyAddress(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.replyAddress == "" || c.replyAddress == address {
		s.clients[address] = c
		c.replyAddress = address
	}
}

// activate records that c has a session.
func (s *Server) activate(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active[c] = true
}

func (s *Server) unregister(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.active, c)
	if s.clients[c.replyAddress] == c {
		delete(s.clients, c.replyAddress)
	}
}

func (s *Server) client(address string) *conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.clients[address]
}

// serve handles a connection until it fails or ctx is cancelled.
func (s *Server) serve(ctx context.Context, socket net.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	c := &conn{
		server: s, node: s.cfg.Node, ctx: ctx, socket: socket, tcp: socket.(*net.TCPConn), opened: time.Now(), wake: sys.NewSignal(),
		local: socket.LocalAddr().(*net.TCPAddr).AddrPort(), remote: socket.RemoteAddr().(*net.TCPAddr).AddrPort(),
	}
	if budget := s.cfg.Memory; budget != nil {
		budget.LimitSocket(c.tcp)
		c.memory = budget.Deliveries.NewReceiver(c.backlog)
	}
	c.producer.conn = c
	c.consumer.conn = c
	c.consumer.registered = make(chan struct{})
	r, err := c.handshake()
	if err == nil {
		c.tasks.Go(func() { c.flush(); cancel() })
		c.tasks.Go(c.consumer.expire)
		err = c.read(r)
	}
	if _, network := errors.AsType[net.Error](err); !network && !errors.Is(err, io.EOF) && !errors.Is(err, errNotServing) {
		s.logRefusal(c.remote.String(), err)
	}
	cancel()
	c.producer.close()
	c.tasks.Wait()
	c.consumer.close()
	s.unregister(c)
}

// maxReceived returns the limit of the request bodies in progress.
func (s *Server) maxReceived() int64 {
	if s.cfg.Memory == nil {
		return maxBuffered
	}
	return min(max(s.cfg.Memory.Publishes(), remoting.MaxFrame), maxBuffered)
}
