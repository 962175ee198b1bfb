package apiserver

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"geomq/geo/certs"
	"geomq/geo/gateway"
	"geomq/geo/users"
	"geomq/geo/wan"
	"geomq/internal/admin/api"
)

const (
	// peerTimeout is the total time that other nodes have to respond.
	peerTimeout = 2 * time.Second
	// A status request gets timeoutPerLog extra for each local log, up to maxExtraTimeout. Two rounds of requests must
	// stay below apiclient.RequestTimeout.
	timeoutPerLog   = 2 * time.Millisecond
	maxExtraTimeout = 4 * time.Second
)

// Config configures a Server. Listen, Backend and Handlers are required.
type Config struct {
	// Listen is HOST:PORT. Port 0 picks a free port; see Server.Addr.
	Listen  string
	Backend Backend
	// Handlers must have exactly one handler for each query and operation.
	Handlers *api.Handlers
	// Names lists the accepted host names besides IP addresses, "localhost" and the names in the certificate.
	// Requests for other names are rejected.
	Names []string
	// Insecure makes every caller without credentials an administrator, unless Verify is set or the users file refuses
	// unlisted callers. Without it, that applies only to plaintext on a loopback listener.
	Insecure bool
	// Identity, if set, enables TLS for the server and for requests to other nodes. Verify requires a login for
	// everything except health checks.
	Identity *certs.Identity
	Verify   bool
	// Optional accepts both TLS and plaintext.
	Optional bool
	// Users returns the current users; nil means that there is no users file.
	Users func() *users.Directory
	// Secrets returns all valid secrets with which nodes authenticate each other. Requests are signed with the first.
	// Nil disables that.
	Secrets func() [][]byte
	// Version is the node's version for the metric geomq_build_info.
	Version string
	// PeerTimeout limits the wait for other nodes. The default is 2 s. A status of many logs gets up to 4 s more.
	PeerTimeout time.Duration
	// Latency, if set, returns the round trip to the farthest node, by which PeerTimeout is extended within those 4 s.
	Latency func() time.Duration
	// Gateway returns the status of the node's gateway. It is nil if the node has none.
	Gateway func() gateway.Status
	// Clients, if not nil, receives the reports that gateways send with their readiness requests.
	Clients *gateway.Clients
	// Collectors are additional metrics of the node.
	Collectors []prometheus.Collector
	// Log is the logger. The default is slog.Default.
	Log *slog.Logger
}

// withDefaults applies defaults to cfg. The error wraps ErrConfig.
func (cfg Config) withDefaults() (Config, error) {
	if cfg.Backend == nil || cfg.Handlers == nil || cfg.Listen == "" {
		return cfg, fmt.Errorf("%w: Listen, Backend and Handlers are required", ErrConfig)
	}
	if cfg.PeerTimeout == 0 {
		cfg.PeerTimeout = peerTimeout
	}
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	return cfg, nil
}

// peerTimeoutFor returns the time that other nodes have to respond to a request about a number of logs.
func (cfg *Config) peerTimeoutFor(logs int) time.Duration {
	extra := time.Duration(logs) * timeoutPerLog
	if cfg.Latency != nil {
		extra += wan.HandshakeRoundTrips * cfg.Latency()
	}
	return cfg.PeerTimeout + min(extra, maxExtraTimeout)
}
