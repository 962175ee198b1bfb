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

	"geomq/broker/routes"
	"geomq/geo/certs"
	"geomq/geo/ports"
)

// handshakePatience is the server's, in seconds: its own 2 are short for a machine that
// starts many brokers.
const handshakePatience = 5.0

// secure has the server speak TLS, with certificates that are read again when they change.
func (c Config) secure(opts *server.Options) {
	if c.Identity == nil {
		return
	}
	opts.TLSConfig, opts.TLSTimeout = c.Identity.Server(c.clientele()), handshakePatience
	opts.AllowNonTLS = c.Optional
	if c.LeafListen != "" { // where the server knows no such choice
		opts.LeafNode.TLSConfig, opts.LeafNode.TLSTimeout = c.Identity.Server(c.clientele()), handshakePatience
	}
	if c.Clustered() && !c.Optional { // see openRoutes
		opts.Cluster.TLSConfig, opts.Cluster.TLSTimeout = c.Identity.Peers(), handshakePatience
	}
}

// clientele is of whom the server wants a certificate.
func (c Config) clientele() certs.Clients {
	if c.Users && !c.Verify {
		return certs.Known
	}
	return certs.Clientele(c.Verify)
}

// Secure is cfg as an option of a NATS connection, none where cfg is nil.
func Secure(cfg *tls.Config) nats.Option {
	if cfg == nil {
		return nil // nats.go passes by it
	}
	return nats.Secure(cfg)
}

// openRoutes takes the region's other brokers before the server does, where cfg wants both those
// with TLS and those without.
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
	e.routes = routes.Open(certs.Both(listener, e.cfg.Identity.Server(certs.Proven)), func() *net.TCPAddr {
		if s := e.Running(); s != nil {
			return s.ClusterAddr()
		}
		return nil
	}, e.cfg.Log)
	return nil
}

// LocalTLS is how to connect to LocalURL; nil where that takes no TLS.
func (e *Server) LocalTLS() *tls.Config {
	if e.cfg.Identity == nil {
		return nil
	}
	return e.cfg.Identity.Self()
}

// LocalURL is where this process reaches the server, whatever is advertised: an
// advertised address may be a proxy's, or one that leads in from outside only.
func (e *Server) LocalURL() string {
	address := e.listens()
	host := address.IP.String()
	if len(address.IP) == 0 || address.IP.IsUnspecified() {
		host = "127.0.0.1"
	}
	return "nats://" + net.JoinHostPort(host, strconv.Itoa(address.Port))
}

// checkPorts finds out what the server would report with a log line only.
func (e *Server) checkPorts() error {
	addresses := []string{e.cfg.Listen}
	if e.cfg.Clustered() {
		addresses = append(addresses, e.cfg.ClusterListen)
	}
	if e.cfg.LeafListen != "" {
		addresses = append(addresses, e.cfg.LeafListen)
	}
	for _, address := range addresses {
		err := ports.Try(address)
		if errors.Is(err, syscall.EADDRINUSE) {
			return &PortBusyError{Address: address}
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrStart, err)
		}
	}
	return nil
}

// keepPorts notes where the server listens, so that the next one, which others
// have to find again, listens there too.
func (e *Server) keepPorts(s *server.Server) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.address != nil {
		return
	}
	e.address, _ = s.Addr().(*net.TCPAddr)
	e.cfg.Listen = withPort(e.cfg.Listen, e.address)
	if e.cfg.Clustered() && e.routes == nil { // else it asks the server for its port
		e.cfg.ClusterListen = withPort(e.cfg.ClusterListen, s.ClusterAddr())
	}
}

// listens is where the server can be reached, also while it is started again.
func (e *Server) listens() net.TCPAddr {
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
