package embedded

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
)

// routePort is a proxy in front of the server's route port.
type routePort struct {
	listener net.Listener
	server   func() *net.TCPAddr
	log      *slog.Logger
	group    sync.WaitGroup

	mu     sync.Mutex // guards the fields below
	open   map[net.Conn]bool
	closed bool
}

// openRoutePort proxies the connections to listener until Close. server returns the server's route address, or nil if it is not
// running.
func openRoutePort(listener net.Listener, server func() *net.TCPAddr, log *slog.Logger) *routePort {
	p := &routePort{listener: listener, server: server, log: log, open: map[net.Conn]bool{}}
	p.group.Go(p.run)
	return p
}

func (p *routePort) run() {
	for {
		conn, err := p.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			p.log.Warn("could not accept a route from a broker of this region; it will retry", "error", err)
			continue
		}
		p.group.Go(func() { p.proxy(conn) })
	}
}

// proxy copies data between a peer and the server until either closes.
func (p *routePort) proxy(conn net.Conn) {
	defer conn.Close()
	at := p.server()
	if at == nil {
		return
	}
	server, err := net.DialTCP("tcp", nil, at)
	if err != nil {
		return // the server is restarting
	}
	defer server.Close()
	if !p.track(conn, server) {
		return
	}
	defer p.untrack(conn, server)
	ended := make(chan struct{}, 2)
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // the servers detect the loss and reconnect
		ended <- struct{}{}
	}
	p.group.Go(func() { pass(server, conn) })
	p.group.Go(func() { pass(conn, server) })
	<-ended
}

// track registers connections for Close. It returns false if the Port is closed.
func (p *routePort) track(conns ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range conns {
		p.open[conn] = true
	}
	return !p.closed
}

func (p *routePort) untrack(conns ...net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range conns {
		delete(p.open, conn)
	}
}

// Close closes the listener and all connections. It does nothing on a nil Port.
func (p *routePort) Close() {
	if p == nil {
		return
	}
	p.listener.Close()
	p.mu.Lock()
	p.closed = true
	for conn := range p.open {
		conn.Close()
	}
	p.mu.Unlock()
	p.group.Wait()
}
