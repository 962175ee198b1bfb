package embedded

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/datafolder"
	"geomq/broker/jsapi"
	"geomq/broker/private"
	"geomq/broker/routes"
	"geomq/geo/sleep"
)

// serverVersion is the version of the linked nats-server. A test replaces it.
var serverVersion = server.VERSION

// Server is the embedded NATS server of a broker; Restart puts another one in its place.
type Server struct {
	cfg    Config
	routes *routes.Port // nil: the server takes the region's other brokers itself
	api    *jsapi.Client

	restarting sync.Mutex     // held while the server is replaced or closed
	scanning   sync.WaitGroup // the goroutine of startSynced, which ends with the server

	mu      sync.RWMutex // guards what follows
	current *server.Server
	log     *serverLog
	address *net.TCPAddr       // where it listens, the same after a Restart
	closed  bool               // by Close
	cancel  context.CancelFunc // ends the Restart under way
}

// New is a server that has yet to be started.
func New(cfg Config) *Server { return &Server{cfg: cfg} }

// Running is the server that runs now; nil before the first.
func (e *Server) Running() *server.Server {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.current
}

// API asks the server for its streams, once it has started.
func (e *Server) API() *jsapi.Client { return e.api }

// Start starts the first server. Whoever gets an error closes it all the same.
func (e *Server) Start(ctx context.Context) error {
	if err := private.CheckVersion(serverVersion); err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	if err := e.checkPorts(); err != nil {
		return err
	}
	if err := e.cfg.AwaitSoleName(ctx); err != nil {
		return err
	}
	if err := e.openRoutes(); err != nil {
		return err
	}
	if err := e.launch(ctx); err != nil {
		return err
	}
	conn, err := e.Connect(access.Agent)
	if err != nil {
		return err
	}
	system, err := e.Connect(access.System)
	if err != nil {
		conn.Close()
		return err
	}
	e.api = jsapi.New(jsapi.Config{
		Conn: conn, System: system, Cluster: e.cfg.Cluster, Alone: !e.cfg.Clustered(),
		Server: e.Running, Data: e.cfg.Data, Log: e.cfg.Log,
	})
	return nil
}

// Ready returns when JetStream answers, which in a cluster takes a meta leader, and messages reach the other brokers.
func (e *Server) Ready(ctx context.Context) error {
	if err := e.api.Await(ctx, "a leader of the brokers", func() error { return e.api.Ready(ctx) }); err != nil {
		return err
	}
	for late := time.Now().Add(routesPatience); e.halfConnected() && time.Now().Before(late); {
		if !sleep.For(ctx, 20*time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}

// Two servers have a pool of connections that accounts share, and one for the system's account, on which a leader is
// elected. Where they dial each other at once both give up, and try again a second later. What belongs on a connection
// that is missing is dropped without a word: clients would wait out their time-outs.
const (
	routesToEach   = server.DEFAULT_ROUTE_POOL_SIZE + 1
	routesPatience = 5 * time.Second
)

// halfConnected tells whether the server has some of its connections to another one, and not all.
func (e *Server) halfConnected() bool {
	routes, err := e.Running().Routez(nil)
	if err != nil {
		return false
	}
	to := map[string]int{}
	for _, route := range routes.Routes {
		to[route.RemoteID]++
	}
	for _, n := range to {
		if n < routesToEach {
			return true
		}
	}
	return false
}

// use makes s, which logs into log, the server that runs now.
func (e *Server) use(s *server.Server, log *serverLog) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.current, e.log = s, log
}

// Failing tells why the server's storage refuses writes: an error that wraps
// ErrEngine, or nil if all is well. Such a server gives producers no answer and
// stays as it is until Restart. It costs nothing to ask often.
func (e *Server) Failing() error {
	e.mu.RLock()
	s, log := e.current, e.log
	e.mu.RUnlock()
	switch {
	case s == nil || !s.Running():
		return fmt.Errorf("%w: server %s does not run", ErrEngine, e.cfg.Name)
	case log.writeFailure() != "":
		return fmt.Errorf("%w: server %s said: %s", ErrEngine, e.cfg.Name, log.writeFailure())
	case !s.JetStreamEnabled():
		return fmt.Errorf("%w: server %s has shut its storage down: %s", ErrEngine, e.cfg.Name, log.complaint())
	}
	return nil
}

// RepairDiverged calls repair if this server's replica of a bucket's stream has stopped because it differs from the
// leader's. It does so until repair has succeeded once.
func (e *Server) RepairDiverged(stream string, repair func() error) error {
	e.mu.RLock()
	log := e.log
	e.mu.RUnlock()
	if _, diverged := log.diverged.LoadAndDelete(stream); !diverged {
		return nil
	}
	err := repair()
	if err != nil {
		log.diverged.Store(stream, true)
	}
	return err
}

// Restart stops the server and starts another one in this process, with the same
// name, ports and data. The Broker's own connections come back by themselves,
// clients' as their libraries do it; Readers and Appenders end with an error;
// ServerID is another. It returns when JetStream answers. After an error, which
// is one of Open's, no server runs: try again once the reason is gone. Close
// ends a Restart (jsapi.ErrClosed).
func (e *Server) Restart(ctx context.Context) error {
	e.restarting.Lock()
	defer e.restarting.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	err := e.restarts(cancel)
	if err == nil {
		err = e.restart(ctx)
	}
	if err != nil && e.Closed() {
		err = jsapi.ErrClosed
	}
	if err != nil {
		e.stop() // so that nobody takes what is half up for a broker
		return fmt.Errorf("restart broker %s: %w", e.cfg.Name, err)
	}
	return nil
}

func (e *Server) restart(ctx context.Context) error {
	e.stop()
	// The port is free, but whoever asked for any may have got it in between.
	err := again(ctx, ErrPortBusy, func() error { return e.launch(ctx) })
	if err != nil {
		return err
	}
	for _, conn := range []*nats.Conn{e.api.Conn, e.api.System} {
		if err := again(ctx, jsapi.ErrNotYet, func() error { return connected(conn) }); err != nil {
			return err
		}
	}
	return e.Ready(ctx)
}

// again repeats what fails with that error, for StartTimeout at most.
func again(ctx context.Context, with error, attempt func() error) error {
	ticker, late := time.NewTicker(20*time.Millisecond), time.After(jsapi.StartTimeout)
	defer ticker.Stop()
	for {
		err := attempt()
		if !errors.Is(err, with) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-late:
			return err
		case <-ticker.C:
		}
	}
}

// stop returns when the server's files are closed.
func (e *Server) stop() {
	if s := e.Running(); s != nil {
		s.Shutdown()
		s.WaitForShutdown()
		e.scanning.Wait()
	}
}

func (e *Server) restarts(cancel context.CancelFunc) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return jsapi.ErrClosed
	}
	e.cancel = cancel
	return nil
}

// Closed tells whether no server will run any more.
func (e *Server) Closed() bool {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.closed
}

// End closes our own connections and ends a Restart that is under way; none begins any more.
func (e *Server) End() {
	if e.api != nil {
		e.api.Conn.Close()
		e.api.System.Close()
	}
	e.mu.Lock()
	e.closed = true
	if e.cancel != nil {
		e.cancel()
	}
	e.mu.Unlock()
	e.restarting.Lock()
	defer e.restarting.Unlock()
}

// Close stops the server and returns when its files are closed. End comes first.
func (e *Server) Close() {
	e.stop()
	e.routes.Close()
}

// launch starts a server.
func (e *Server) launch(ctx context.Context) error {
	if err := e.checkPorts(); err != nil {
		return err
	}
	if err := datafolder.CompleteRemovals(e.cfg.Data); err != nil {
		return fmt.Errorf("%w: complete removals: %w", ErrStart, err)
	}
	path, err := writeServerConfig(e.cfg)
	if err != nil {
		return err
	}
	opts, err := server.ProcessConfigFile(path)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrConfig, err)
	}
	opts.NoSigs, opts.NoLog = true, true
	opts.JetStreamLimits.DefaultMaxConsumers = maxConsumers
	// Who takes something is not cut off, though it be less than all in ten seconds: a large
	// entry takes longer on a narrow path.
	opts.WriteTimeout = server.WriteTimeoutPolicyRetry
	e.cfg.secure(opts)
	if err := e.cfg.Before(opts); err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	s, err := server.NewServer(opts)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	log := &serverLog{log: e.cfg.Log.With("server", e.cfg.Name), identity: e.cfg.Identity}
	s.SetLoggerV2(log, false, false, false)
	if err := e.cfg.Install(s, func() { e.use(s, log) }); err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	if !e.cfg.SyncAlways {
		s.Start() // returns when all streams are read, however long that takes
	} else if err := e.startSynced(s, log); err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	late := time.Now().Add(jsapi.StartTimeout)
	for ready := false; !ready; ready = s.ReadyForConnections(100 * time.Millisecond) {
		if ctx.Err() != nil || time.Now().After(late) || log.gaveUp() || !s.Running() {
			return e.startError(log.complaint())
		}
	}
	e.keepPorts(s)
	return nil
}

// startError takes the server's complaint for what it is; a port may have been
// taken after checkPorts looked.
func (e *Server) startError(complaint string) error {
	if strings.Contains(complaint, "address already in use") {
		return &PortBusyError{Address: e.cfg.Listen}
	}
	return fmt.Errorf("%w: %s", ErrStart, complaint)
}

// maxConsumers is the limit for one stream. It leaves room for groups and links when several brokers have reached their
// limit of ephemeral consumers on virtual streams.
const maxConsumers = 10_000
