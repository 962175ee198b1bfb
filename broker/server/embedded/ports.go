package embedded

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/geo/certs"
	"geomq/internal/sys"
)

// handshakeTimeout is the server's timeout for TLS and for the login, in seconds. The default of 2 is too short on a machine that
// starts many brokers, and on a path with a full queue.
const handshakeTimeout = 10.0

// secure enables TLS, with certificates that are reloaded when they change.
func (c Config) secure(opts *server.Options) {
	if c.Identity == nil {
		return
	}
	opts.TLSConfig, opts.TLSTimeout = c.Identity.Server(c.clientAuth()), handshakeTimeout
	opts.AllowNonTLS = c.Optional
	if c.LeafListen != "" { // TLS cannot be optional for leaf nodes
		opts.LeafNode.TLSConfig, opts.LeafNode.TLSTimeout = c.Identity.Server(c.clientAuth()), handshakeTimeout
	}
	if c.Clustered() && !c.Optional { // see openRoutes
		opts.Cluster.TLSConfig, opts.Cluster.TLSTimeout = c.routeTLS(), handshakeTimeout
	}
}

// clientAuth returns the policy for client certificates.
func (c Config) clientAuth() certs.Clients {
	if c.Users && !c.Verify {
		return certs.Known
	}
	return certs.ClientPolicy(c.Verify)
}

// Secure returns cfg as a NATS connection option, or nil if cfg is nil.
func Secure(cfg *tls.Config) nats.Option {
	if cfg == nil {
		return nil // nats.go ignores nil options
	}
	return func(o *nats.Options) error {
		o.RootCAsCB = certs.CurrentCAs(cfg)
		return nats.Secure(cfg)(o)
	}
}

// openRoutes puts a proxy on the route port if routes must be accepted both with and without TLS.
func (e *Server) openRoutes() error {
	if !e.cfg.Clustered() || !e.cfg.Optional || e.cfg.Identity == nil {
		return nil
	}
	listener, err := net.Listen("tcp", e.cfg.ClusterListen)
	if errors.Is(err, syscall.EADDRINUSE) {
		return &PortBusyError{Address: e.cfg.ClusterListen}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrStart, err)
	}
	if e.cfg.ClusterAdvertise == "" {
		e.cfg.ClusterAdvertise = listener.Addr().String()
	}
	e.cfg.ClusterListen = "127.0.0.1:0"
	e.routes = openRoutePort(certs.NewDualListener(listener, e.cfg.routeTLS()), func() *net.TCPAddr {
		if s := e.Running(); s != nil {
			return s.ClusterAddr()
		}
		return nil
	}, e.cfg.Log)
	return nil
}

// LocalTLS returns the TLS configuration for LocalURL, or nil without TLS.
func (e *Server) LocalTLS() *tls.Config {
	if e.cfg.Identity == nil {
		return nil
	}
	return e.cfg.Identity.Self()
}

// LocalURL returns the URL at which this process reaches the server. The advertised address may be a proxy or reachable
// only from outside.
func (e *Server) LocalURL() string {
	address := e.listenAddr()
	host := address.IP.String()
	if len(address.IP) == 0 || address.IP.IsUnspecified() {
		host = "127.0.0.1"
	}
	return "nats://" + net.JoinHostPort(host, strconv.Itoa(address.Port))
}

// checkPorts detects busy ports, which the server would only log.
func (e *Server) checkPorts() error {
	addresses := []string{e.cfg.Listen}
	if e.cfg.Clustered() {
		addresses = append(addresses, e.cfg.ClusterListen)
	}
	if e.cfg.LeafListen != "" {
		addresses = append(addresses, e.cfg.LeafListen)
	}
	for _, address := range addresses {
		err := sys.TryPort(address)
		if errors.Is(err, syscall.EADDRINUSE) {
			return &PortBusyError{Address: address}
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrStart, err)
		}
	}
	return nil
}

// keepPorts records the server's ports, so that a restarted server uses the same ones.
func (e *Server) keepPorts(s *server.Server) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.address != nil {
		return
	}
	e.address, _ = s.Addr().(*net.TCPAddr)
	e.cfg.Listen = withPort(e.cfg.Listen, e.address)
	if e.cfg.Clustered() && e.routes == nil { // the route proxy looks up the server's port itself
		e.cfg.ClusterListen = withPort(e.cfg.ClusterListen, s.ClusterAddr())
	}
}

// listenAddr returns the server's client address, even during a restart.
func (e *Server) listenAddr() net.TCPAddr {
	e.mu.RLock()
	defer e.mu.RUnlock()
	if e.address == nil {
		return net.TCPAddr{}
	}
	return *e.address
}

func withPort(address string, taken *net.TCPAddr) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil || port != "0" || taken == nil {
		return address
	}
	return net.JoinHostPort(host, fmt.Sprint(taken.Port))
}
