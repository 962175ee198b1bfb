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
	"geomq/broker/server/blockfile"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/internal/sys"
)

// serverVersion is the version of the linked nats-server. A test replaces it.
var serverVersion = server.VERSION

// Server manages a broker's embedded NATS server across restarts.
type Server struct {
	cfg    Config
	routes *routePort // nil if the server accepts routes directly
	api    *jsapi.Client
	syncer datadir.Syncer
	// discarded are the directories of the Raft groups that the next Restart removes.
	discarded datadir.StaleDirs

	restarting sync.Mutex // held while the server is replaced or closed
	reported   bool       // Restart has returned the syncer's failure; guarded by restarting

	mu      sync.RWMutex // guards the fields below
	current *server.Server
	log     *serverLog
	sender  *Sender
	address *net.TCPAddr       // listen address, unchanged by Restart
	closed  bool               // set by End
	cancel  context.CancelFunc // cancels a running Restart
}

// New returns a Server that has not been started.
func New(cfg Config) *Server { return &Server{cfg: cfg} }

// Running returns the current server, or nil before the first start.
func (e *Server) Running() *server.Server {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.current
}

// API returns the JetStream API client. It is valid after Start.
func (e *Server) API() *jsapi.Client { return e.api }

// Start starts the first server. The caller must close e even after an error.
func (e *Server) Start(ctx context.Context) error {
	if err := private.CheckVersion(serverVersion); err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	if err := e.checkPorts(); err != nil {
		return err
	}
	e.cfg.checkPeers(ctx)
	if err := e.cfg.AwaitUniqueName(ctx); err != nil {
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
		Conn: conn, System: system, Cluster: e.cfg.Cluster, Standalone: !e.cfg.Clustered(), Brokers: e.cfg.Brokers,
		Server: e.Running, Data: e.cfg.Data, Syncer: &e.syncer, Log: e.cfg.Log, Parts: e.cfg.Parts,
	})
	return nil
}

// Ready waits until JetStream responds, which in a cluster requires a meta leader, and until the routes are complete.
// See Config.CanSkipElection.
func (e *Server) Ready(ctx context.Context) error {
	if e.cfg.Converting && !e.Running().JetStreamEnabled() {
		return nil
	}
	if err := e.awaitJetStream(ctx); err != nil {
		return err
	}
	for deadline := time.Now().Add(routesTimeout); e.halfConnected() && time.Now().Before(deadline); {
		if !sys.Sleep(ctx, 20*time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}

// metaLeaderTimeout is enough to find an existing meta leader, which sends a heartbeat every second. An election takes 4 to 9 s.
const metaLeaderTimeout = 1500 * time.Millisecond

func (e *Server) awaitJetStream(ctx context.Context) error {
	if e.cfg.Converting || e.cfg.CanSkipElection == nil || !e.cfg.CanSkipElection() {
		return e.api.Await(ctx, "a leader of the brokers", func() error { return e.api.Ready(ctx) })
	}
	waiting, cancel := context.WithTimeout(ctx, metaLeaderTimeout)
	defer cancel()
	err := jsapi.Retry(waiting, func() error { return e.api.Ready(waiting) })
	if waiting.Err() != nil && e.Running().JetStreamEnabled() {
		return ctx.Err()
	}
	return err
}

// Two servers are connected by a pool of routes that accounts share, and by one route for the system account, which
// carries elections. If they dial each other simultaneously, both drop the connection and retry a second later.
// Messages for a missing route are silently dropped, so clients would time out.
const (
	routesToEach  = server.DEFAULT_ROUTE_POOL_SIZE + 1
	routesTimeout = 5 * time.Second
)

// halfConnected reports whether the server has some but not all of its routes to a peer.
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

// use makes s, which logs to log, the current server.
func (e *Server) use(s *server.Server, log *serverLog, sender *Sender) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.current = s
	e.log = log
	e.sender = sender
}

// Failing returns an error that wraps ErrEngine if JetStream rejects writes or Config.Failing fails, and otherwise nil.
// The failure lasts until Restart. Failing is cheap to call.
func (e *Server) Failing() error {
	e.mu.RLock()
	s, log := e.current, e.log
	e.mu.RUnlock()
	if err := e.syncer.Err(); err != nil {
		return fmt.Errorf("%w: server %s: %w", ErrEngine, e.cfg.Name, err)
	}
	switch {
	case s == nil || !s.Running():
		return fmt.Errorf("%w: server %s is not running", ErrEngine, e.cfg.Name)
	case log.writeFailure() != "":
		return fmt.Errorf("%w: server %s logged: %s", ErrEngine, e.cfg.Name, log.writeFailure())
	case !s.JetStreamEnabled():
		return fmt.Errorf("%w: server %s has shut its storage down: %s", ErrEngine, e.cfg.Name, log.lastError())
	case e.cfg.Failing == nil:
		return nil
	}
	if err := e.cfg.Failing(); err != nil {
		return fmt.Errorf("%w: %w", ErrEngine, err)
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

// Restart replaces the server with a new one that has the same name, ports and data, and waits until JetStream
// responds. Connections from Connect reconnect automatically, and those from Dial fail. After an error no server is
// running; retry once the cause is fixed. End cancels a Restart with jsapi.ErrClosed.
func (e *Server) Restart(ctx context.Context) error {
	e.restarting.Lock()
	defer e.restarting.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	err := e.beginRestart(cancel)
	if err == nil {
		err = e.restart(ctx)
	}
	if err != nil && e.Closed() {
		err = jsapi.ErrClosed
	}
	if err != nil {
		e.stop() // do not leave a partly started server
		return fmt.Errorf("restart broker %s: %w", e.cfg.Name, err)
	}
	return nil
}

func (e *Server) restart(ctx context.Context) error {
	if !e.cfg.SyncAlways { // otherwise the server rebuilds the end of each stream from its Raft log
		for _, group := range mismatchedGroups(e.current, e.log) { // only a holder of e.restarting replaces the two
			e.discarded.Add(datadir.Group(e.cfg.Data, group))
		}
	}
	e.stop()
	if err := e.recoverFromFailedSync(); err != nil {
		return err
	}
	if err := e.discarded.Remove(); err != nil {
		return fmt.Errorf("%w: discard a Raft log: %w", ErrStart, err)
	}
	// Another socket may briefly have received the port as an ephemeral one.
	if err := retryOn(ctx, ErrPortBusy, e.checkPorts); err != nil {
		return err
	}
	if err := e.launch(ctx); err != nil {
		return err
	}
	for _, conn := range []*nats.Conn{e.api.Conn, e.api.System} {
		if err := retryOn(ctx, jsapi.ErrNotYet, func() error { return connected(conn) }); err != nil {
			return err
		}
	}
	return e.Ready(ctx)
}

// recoverFromFailedSync prepares the files for the next server if a sync has failed. The caller of Restart must learn that
// writes may be lost before that server runs, so the first call only returns the failure.
func (e *Server) recoverFromFailedSync() error {
	if e.syncer.Err() == nil {
		return nil
	}
	if !e.reported {
		e.reported = true
		return e.Failing()
	}
	if err := datadir.Resync(e.cfg.Data); err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	e.reported = false
	e.syncer.Reset()
	return nil
}

// retryOn repeats attempt while it fails with target, for at most StartTimeout.
func retryOn(ctx context.Context, target error, attempt func() error) error {
	ticker, deadline := time.NewTicker(20*time.Millisecond), time.After(jsapi.StartTimeout)
	defer ticker.Stop()
	for {
		err := attempt()
		if !errors.Is(err, target) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-deadline:
			return err
		case <-ticker.C:
		}
	}
}

// stop shuts the server down and waits until its files are closed.
func (e *Server) stop() {
	if s := e.Running(); s != nil {
		e.syncer.SyncTails(e.cfg.Data)
		s.Shutdown()
		s.WaitForShutdown()
	}
}

func (e *Server) beginRestart(cancel context.CancelFunc) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return jsapi.ErrClosed
	}
	e.cancel = cancel
	return nil
}

// Closed reports whether End has been called.
func (e *Server) Closed() bool {
	e.mu.RLock()
	defer e.mu.RUnlock()
	return e.closed
}

// End closes the internal connections, cancels a running Restart and prevents further ones.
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

// Close stops the server and waits until its files are closed. Call End first.
func (e *Server) Close() {
	e.stop()
	e.routes.Close()
}

// launch starts a server.
func (e *Server) launch(ctx context.Context) error {
	if err := e.checkPorts(); err != nil {
		return err
	}
	if err := datadir.CompleteRemovals(e.cfg.Data); err != nil {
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
	// Do not disconnect a client that is still reading. A large entry can take more than ten seconds on a slow link.
	opts.WriteTimeout = server.WriteTimeoutPolicyRetry
	opts.AuthTimeout = handshakeTimeout
	// By default, the server pings a client 2 s after its CONNECT, even if the password check is still running. nats.go
	// expects a PONG at that point, and fails to connect.
	opts.DisableShortFirstPing = true
	e.cfg.secure(opts)
	if e.cfg.Clustered() {
		opts.CustomRouterAuthentication = &routeAuthenticator{cfg: e.cfg}
	}
	if err := e.cfg.Before(opts); err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	for _, stream := range datadir.AllStreams(e.cfg.Data) {
		if err := blockfile.Files(stream).DecompressNewest(); err != nil {
			return fmt.Errorf("%w: %w; check the disk and its free space", ErrStart, err)
		}
	}
	s, err := server.NewServer(opts)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	log := &serverLog{log: e.cfg.Log.With("server", e.cfg.Name), identity: e.cfg.Identity, recovered: e.cfg.Recovered}
	log.syncer = &e.syncer
	if e.cfg.Leading != nil {
		log.leading = func(account, stream string) { e.cfg.Leading(s, account, stream) }
	}
	s.SetLoggerV2(log, false, false, false)
	sender, err := NewSender(s)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	if err := e.cfg.Install(s, func() { e.use(s, log, sender) }); err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	s.Start() // blocks until all streams are recovered
	deadline := time.Now().Add(jsapi.StartTimeout)
	for ready := false; !ready; ready = s.ReadyForConnections(100 * time.Millisecond) {
		if ctx.Err() != nil || time.Now().After(deadline) || log.isFatal() || !s.Running() {
			return e.startError(log.lastError())
		}
	}
	e.keepPorts(s)
	return nil
}

// startError classifies the server's last error. A port may have been taken after checkPorts.
func (e *Server) startError(lastError string) error {
	if strings.Contains(lastError, "address already in use") {
		return &PortBusyError{Address: e.cfg.Listen}
	}
	return fmt.Errorf("%w: %s", ErrStart, lastError)
}

// maxConsumers is JetStream's limit of consumers for one stream.
const maxConsumers = 10_000
