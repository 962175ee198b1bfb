package gatewayhttp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"geomq/geo/gateway"
)

const (
	requestTimeout = 5 * time.Second
	maxRequest     = 16 << 10 // bytes of request headers
	maxStatus      = 8 << 20
)

// ErrNoAnswer is returned by Fetch if no gateway responds at the address.
var ErrNoAnswer = errors.New("no gateway responds")

// Server serves the status of one gateway.
type Server struct {
	listener net.Listener
	http     *http.Server
	stop     sync.Once
}

// New opens the listener, so Addr is valid and a port in use is reported immediately, with an error that matches
// syscall.EADDRINUSE. Requests are served once Run is called.
func New(listen string, source Source) (*Server, error) {
	mux := http.NewServeMux()
	mux.Handle("/metrics", metricsHandler(source))
	mux.HandleFunc("/healthz", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok\n") })
	mux.HandleFunc("/readyz", func(w http.ResponseWriter, _ *http.Request) { serveReady(w, source()) })
	mux.HandleFunc("/status", func(w http.ResponseWriter, _ *http.Request) { serveStatus(w, source()) })
	return listenAt(listen, guard(mux))
}

// NewMetrics is like New, but the Server has only the metrics. It accepts any Host, because Prometheus uses host names.
func NewMetrics(listen string, source Source) (*Server, error) {
	mux := http.NewServeMux()
	mux.Handle("/metrics", metricsHandler(source))
	return listenAt(listen, mux)
}

func metricsHandler(source Source) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(Collector{source}, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError})
}

func listenAt(address string, handler http.Handler) (*Server, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("metrics and status at %s: %w", address, err)
	}
	return &Server{listener: listener, http: &http.Server{
		Handler: handler, ReadTimeout: requestTimeout, WriteTimeout: 2 * requestTimeout, IdleTimeout: time.Minute, MaxHeaderBytes: maxRequest,
	}}, nil
}

// Addr returns the listener's address with the actual port.
func (s *Server) Addr() string { return s.listener.Addr().String() }

// Run serves until ctx is cancelled or Close is called, and then returns nil.
func (s *Server) Run(ctx context.Context) error {
	served := make(chan error, 1)
	go func() { served <- s.http.Serve(s.listener) }()
	var err error
	select {
	case err = <-served:
	case <-ctx.Done():
		s.Close()
		err = <-served
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("metrics and status at %s: %w", s.Addr(), err)
}

// Close ends all requests and closes the listener.
func (s *Server) Close() {
	s.stop.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if s.http.Shutdown(ctx) != nil {
			s.http.Close()
		}
		s.listener.Close() // in case Run was never called
	})
}

func serveReady(w http.ResponseWriter, st gateway.Status) {
	if !st.Serves {
		http.Error(w, "no backend accepts clients; see /status", http.StatusServiceUnavailable)
		return
	}
	io.WriteString(w, "ready\n")
}

func serveStatus(w http.ResponseWriter, st gateway.Status) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(st) // an error means that the client has disconnected
}

// guard accepts only read requests addressed to this host. A DNS rebinding attack would carry the attacker's host name.
func guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		switch {
		case !allowedHost(r.Host):
			http.Error(w, "use an IP address or localhost as the host", http.StatusMisdirectedRequest)
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			http.Error(w, "this API is read-only: use GET or HEAD", http.StatusMethodNotAllowed)
		case r.URL.Path == "/status" && !fromThisMachine(r):
			http.Error(w, "the status names logs, so it is served only to the gateway's own machine", http.StatusForbidden)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// fromThisMachine reports whether r came from a loopback address, or from the address that received it.
func fromThisMachine(r *http.Request) bool {
	remote, err := netip.ParseAddrPort(r.RemoteAddr)
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if err != nil || !ok {
		return false
	}
	return remote.Addr().IsLoopback() || remote.Addr().Unmap() == local.AddrPort().Addr().Unmap()
}

func allowedHost(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil || strings.EqualFold(host, "localhost")
}

// Fetch returns the status of the gateway whose Server is at base, such as http://127.0.0.1:8310. The error wraps
// ErrNoAnswer.
func Fetch(ctx context.Context, base string) (*gateway.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if !strings.Contains(base, "://") {
		base = "http://" + base
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(base, "/")+"/status", nil)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoAnswer, err)
	}
	response, err := http.DefaultClient.Do(request)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // the address is named below
	}
	if err != nil {
		return nil, fmt.Errorf("%w at %s: %w", ErrNoAnswer, base, err)
	}
	defer response.Body.Close()
	var st gateway.Status
	text, err := io.ReadAll(io.LimitReader(response.Body, maxStatus))
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("it responded with %s", response.Status)
	}
	if err == nil {
		err = json.Unmarshal(text, &st)
	}
	if err == nil && st.Listen == "" {
		err = errors.New("the server is not a gateway")
	}
	if err != nil {
		return nil, fmt.Errorf("%w at %s: %w", ErrNoAnswer, base, err)
	}
	return &st, nil
}
