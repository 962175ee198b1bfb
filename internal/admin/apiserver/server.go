package apiserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"geomq/geo/certs"
	"geomq/internal/admin/api"
)

const (
	readTimeout     = 10 * time.Second
	shutdownTimeout = 3 * time.Second
)

// Server serves the admin API of one node.
type Server struct {
	cfg       Config
	listener  net.Listener
	http      *http.Server
	peers     peers              // clients for other nodes
	cancel    context.CancelFunc // cancels all requests
	stop      sync.Once
	lags      lags
	backlogs  backlogs
	dashboard dashboardCache
	unlisted  unlistedCallers
	gateways  gatewayRegistry

	// The following fields are written only by New. They are nil in a Server from NewMonitor.
	listGroups api.ListGroups
	reads      map[string]readRoute
	operations map[string]anyOperation
	teamRoutes *http.ServeMux // only matches the requests that a team's user may make without a role
}

// New opens the listener, so Addr is valid and a port in use is reported immediately, with an error that matches
// syscall.EADDRINUSE. Requests are served once Run is called. If a route has no handler, or two, the error wraps ErrConfig.
func New(cfg Config) (*Server, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, listGroups: api.Lookup[api.ListGroups](cfg.Handlers)}
	metrics, err := newMetrics(cfg, s.listGroups)
	if err != nil {
		return nil, err
	}
	routes := s.routes(metrics)
	if err := cfg.Handlers.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return s.open(routes)
}

// open opens the listener, and returns s.
func (s *Server) open(handler http.Handler) (*Server, error) {
	listener, err := net.Listen("tcp", s.cfg.Listen)
	if err != nil {
		return nil, fmt.Errorf("listen for HTTP at %s: %w", s.cfg.Listen, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.listener, s.cancel = listener, cancel
	s.peers = peers{secure: s.secure(), login: s.cfg.login()}
	s.http = &http.Server{
		Handler:     s.guard(handler),
		ReadTimeout: readTimeout, WriteTimeout: api.WriteTimeout, IdleTimeout: api.IdleTimeout, MaxHeaderBytes: api.MaxHeaderBytes,
		ErrorLog:    log.New(httpLog{s.cfg}, "", 0),
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	return s, nil
}

// httpLog receives the log output of net/http.
type httpLog struct{ cfg Config }

func (l httpLog) Write(line []byte) (int, error) {
	if text := strings.TrimSpace(string(line)); !l.cfg.Identity.ObserveLogLine(text) {
		l.cfg.Log.Debug(text)
	}
	return len(line), nil
}

// Addr returns the listener's address with the actual port.
func (s *Server) Addr() string { return s.listener.Addr().String() }

// URL returns the base URL of the API.
func (s *Server) URL() string {
	if s.cfg.Identity != nil && !s.cfg.Optional {
		return "https://" + s.Addr()
	}
	return "http://" + s.Addr()
}

// secure enables TLS on the listener if there is a certificate, and returns the client configuration for other nodes.
func (s *Server) secure() *tls.Config {
	if s.cfg.Identity == nil {
		return nil
	}
	clients := certs.NoClientCert
	if s.cfg.Verify || s.cfg.Users != nil { // certificates identify users
		clients = certs.Known
	}
	if secure := s.cfg.Identity.Server(clients); s.cfg.Optional {
		s.listener = certs.NewDualListener(s.listener, secure)
	} else {
		s.listener = tls.NewListener(s.listener, secure)
	}
	return s.cfg.Identity.Client()
}

// Run serves until ctx is cancelled or Close is called, and then returns nil. Requests in flight are cancelled.
func (s *Server) Run(ctx context.Context) error {
	served := make(chan error, 1)
	go func() { served <- s.http.Serve(s.listener) }()
	watching, stopWatching := context.WithCancel(ctx)
	defer stopWatching()
	go s.watchLags(watching)
	if s.reads != nil { // a monitor does not serve them
		go s.watchBacklogs(watching)
	}
	select {
	case err := <-served:
		return s.ended(err)
	case <-ctx.Done():
		s.Close()
		return s.ended(<-served)
	}
}

func (s *Server) ended(err error) error {
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("admin API at %s: %w", s.Addr(), err)
}

// Close cancels all requests, waits for them and closes the listener.
func (s *Server) Close() error {
	s.stop.Do(func() {
		s.cancel()
		ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
		defer cancel()
		if err := s.http.Shutdown(ctx); err != nil {
			s.cfg.Log.Warn("admin API requests did not finish in time and were aborted", "error", err)
			s.http.Close()
		}
		s.listener.Close() // in case Run was never called
		s.peers.close()
	})
	return nil
}
