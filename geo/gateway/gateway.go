package gateway

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/internal/sys"
)

// Gateway routes client connections to backends.
type Gateway struct {
	cfg       Config
	id        string // identifies this process to nodes
	listener  *net.TCPListener
	dialer    dialer
	group     sync.WaitGroup // sessions
	closing   sync.Once
	throttles throttleSet
	index     atomic.Pointer[logIndex] // never nil
	changed   sys.Notifier             // notified when a backend changes state

	mu          sync.Mutex // guards the fields below
	machine     *Machine
	unwatch     func() // cancels the current Directory watch; nil before the first
	warning     string
	sessions    map[*session]struct{}
	counters    map[string]*counters
	closed      map[Cause]uint64 // sessions that never reached a backend
	unavailable bool             // no backend is available, and this was logged
	full        bool             // the connection limit is reached, and this was logged
}

// New opens the listener, so that Addr is valid and a busy port is detected immediately (the error matches
// syscall.EADDRINUSE). Other errors wrap ErrConfig. Clients are not served until Run is called.
func New(cfg Config) (*Gateway, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return nil, fmt.Errorf("gateway at %s: %w", cfg.Listen, err)
	}
	g := &Gateway{
		cfg: cfg, id: rand.Text(), listener: listener.(*net.TCPListener), dialer: dialer{timeout: cfg.DialTimeout, tls: cfg.TLS},
		machine: NewMachine(cfg.Terms), sessions: map[*session]struct{}{}, counters: map[string]*counters{},
		closed: map[Cause]uint64{},
	}
	g.index.Store(&logIndex{})
	return g, nil
}

// Addr returns the host:port on which the gateway listens.
func (g *Gateway) Addr() string { return g.listener.Addr().String() }

// Run serves clients until ctx is cancelled, drains them over Config.DrainTime, and returns nil. It returns an error if
// the listener fails. It must be called at most once.
func (g *Gateway) Run(ctx context.Context) error {
	watching, stop := context.WithCancel(context.WithoutCancel(ctx))
	var group sync.WaitGroup
	group.Go(func() { g.watch(watching) })
	group.Go(func() { g.tickLoop(watching) })
	g.cfg.Log.Info("gateway is serving clients", "listen", g.Addr())
	release := context.AfterFunc(ctx, g.Close)
	err := g.accept(watching)
	release()
	g.Close()
	g.drain()
	stop()
	group.Wait()
	g.group.Wait()
	return err
}

// Close stops accepting clients and makes Run return. It is idempotent, and frees the address even if Run was never
// called.
func (g *Gateway) Close() { g.closing.Do(func() { g.listener.Close() }) }

// tickLoop sends Flowed and Tick events to the machine.
func (g *Gateway) tickLoop(ctx context.Context) {
	for sys.Sleep(ctx, g.cfg.Terms.Beat) {
		for _, backend := range g.flowing() {
			g.step(Flowed{Backend: backend})
		}
		g.mu.Lock()
		after := g.stepLocked(Tick{connections: g.census()})
		g.mu.Unlock()
		after()
	}
}

// census counts the sessions that may be better off at another backend. The caller must hold g.mu until the machine's
// actions have selected their sessions.
func (g *Gateway) census() *census {
	counts := census{}
	for _, h := range g.machine.backends {
		if g.machine.mayRelocate(h) {
			counts[h.Name] = map[logSet]int{}
		}
	}
	if len(counts) == 0 {
		return &counts
	}
	now := time.Now()
	for p := range g.sessions {
		p.counted = nil
		if counts[p.backend] != nil && !p.ending && now.After(p.keptUntil) {
			p.counted = new(p.logs())
			counts[p.backend][*p.counted]++
		}
	}
	return &counts
}

// flowing returns the backends that have sent data to clients since the last call.
func (g *Gateway) flowing() (backends []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for backend, f := range g.counters {
		if sent := f.sent.Load(); sent != f.lastSent {
			f.lastSent = sent
			backends = append(backends, backend)
		}
	}
	return backends
}

// accept accepts clients until the listener is closed.
func (g *Gateway) accept(ctx context.Context) error {
	for failing := false; ; {
		client, err := g.listener.AcceptTCP()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil
		case err != nil: // such as too many open files
			if !failing {
				g.cfg.Log.Error("cannot accept clients; check the open file limit", "listen", g.Addr(), "error", err)
			}
			failing = true
			sys.Sleep(ctx, 50*time.Millisecond)
		default:
			failing = false
			g.admit(ctx, client)
		}
	}
}

// admit starts a session, unless the connection limit is reached.
func (g *Gateway) admit(ctx context.Context, client *net.TCPConn) {
	p := newSession(ctx, g, client)
	if !g.register(p) {
		p.cancel()
		client.Close()
		return
	}
	g.keepAlive(client)
	g.group.Go(func() {
		defer g.unregister(p)
		p.run()
	})
}

// keepAlive makes the kernel detect an unreachable peer.
func (g *Gateway) keepAlive(conn *net.TCPConn) {
	quiet := g.cfg.Unacknowledged
	_ = conn.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: quiet / 2, Interval: quiet / 6, Count: 3}) // fails only on a closed connection
	limitUnacknowledged(conn, quiet)
}

// drain closes all connections gracefully, spread over Config.DrainTime.
func (g *Gateway) drain() {
	const rounds = 20
	g.mu.Lock()
	all := slices.Collect(maps.Keys(g.sessions))
	g.mu.Unlock()
	var closing sync.WaitGroup
	defer closing.Wait()
	for share := range slices.Chunk(all, len(all)/rounds+1) {
		for _, p := range share {
			closing.Go(func() { p.closeGracefully(CauseShutdown, 0) })
		}
		sys.Sleep(context.Background(), g.cfg.DrainTime/rounds)
	}
}

// counters holds the statistics of one backend.
type counters struct {
	received, sent atomic.Int64 // bytes from and to clients

	lastSent       int64 // sent at the last tick; this and the fields below are guarded by Gateway.mu
	opened, failed uint64
	closed         map[Cause]uint64 // sessions
	became         map[State]uint64
}

// countersOf returns a backend's counters, which outlive the backend.
func (g *Gateway) countersOf(backend string) *counters {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.count(backend)
}

// count is like countersOf, but the caller holds g.mu.
func (g *Gateway) count(backend string) *counters {
	f := g.counters[backend]
	if f == nil {
		f = &counters{closed: map[Cause]uint64{}, became: map[State]uint64{}}
		g.counters[backend] = f
	}
	return f
}
