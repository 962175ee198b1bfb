package configs

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/gateway"

	"go.yaml.in/yaml/v3"
)

// Gateway is the configuration of a standalone gateway. Addresses are host:port.
type Gateway struct {
	// Listen is for clients, Admin for metrics, status and health checks. Port 0
	// picks a free one.
	Listen string
	Admin  string
	// Metrics, if set, serves nothing but the metrics, so it need not be a loopback address.
	Metrics string
	// Advertise lists the addresses of this and other gateways to announce to clients.
	Advertise []string
	// Insecure allows plaintext clients on non-loopback listeners.
	Insecure bool
	// Region is the gateway's local region, if any.
	Region geo.Region
	// Prefer ranks the other regions. Unlisted regions follow in the failover order, or without Join by round-trip time.
	Prefer   []geo.Region
	Failback Failback
	// HomeAfter is how long a preferred region must be healthy before clients fail back to it.
	HomeAfter time.Duration
	// DeadAfter is how long a backend must be unresponsive to be declared dead. Probe is the probe interval.
	DeadAfter   time.Duration
	Probe       time.Duration
	DialTimeout time.Duration
	// DrainRate is the number of connections closed per second in a graceful drain.
	DrainRate      int
	MaxConnections int
	TLS            GatewayTLS
	// Join lists the admin URLs of nodes for broker discovery. Backends lists static brokers. At least one is required.
	Join     []string
	Backends []Backend
}

// Backend is one NATS server behind a gateway.
type Backend struct {
	// Server is nats://[USER:PASSWORD@]HOST:PORT. The credentials are for the gateway's probes and make the value a
	// secret.
	Server string
	Region geo.Region
	// Name is used in logs and metrics. The default is the server's address.
	Name string
	// Admin is the base URL of the node's admin API, if it has one.
	Admin string
	// Preference ranks the backends of a region, lowest first.
	Preference int
}

// GatewayTLS configures a gateway's TLS. File names are relative to the configuration file.
type GatewayTLS struct {
	// Cert and Key enable TLS termination. Without them, TLS is passed through.
	Cert, Key string
	// ClientCA requires client certificates signed by this CA.
	ClientCA string
	// ClientCertOptional also accepts clients without a certificate, and Optional also accepts plaintext.
	ClientCertOptional, Optional bool
	// HandshakeFirst is for clients and backends that use TLS from the first byte.
	HandshakeFirst bool
	// BackendCA verifies backends instead of the system's CAs. BackendCert and BackendKey are the gateway's client
	// certificate.
	BackendCA, BackendCert, BackendKey string
}

// Failback is the policy for returning to a region that has recovered.
type Failback string

const (
	// FailbackAuto fails back automatically and gradually.
	FailbackAuto Failback = "auto"
	// FailbackManual does not fail back automatically.
	FailbackManual Failback = "manual"
)

// GatewayDefaults returns a Gateway with all defaults. The caller must set Join or Backends.
func GatewayDefaults() Gateway {
	return Gateway{
		Listen: "127.0.0.1:4222", Admin: "127.0.0.1:8310", Failback: FailbackAuto,
		HomeAfter: 30 * time.Second, DeadAfter: 2 * time.Second, Probe: 500 * time.Millisecond, DialTimeout: time.Second,
		DrainRate: 100, MaxConnections: 10_000,
	}
}

func (g *Gateway) fields() section {
	return section{
		{"listen", textOf(&g.Listen), "", "Where clients connect; port 0 picks a free one."},
		{"admin", textOf(&g.Admin), "", "Address of metrics, status and health checks."},
		{"metrics", textOf(&g.Metrics), "none", "A second address that serves only /metrics, without a login; it need not be on loopback."},
		{"advertise", textsOf(&g.Advertise), "none", "host:port of this and other gateways, announced to clients; with two, clients reconnect without delay."},
		{"insecure", flagOf(&g.Insecure), "", "Allow plaintext clients on non-loopback listeners."},
		{"region", textOf(&g.Region), "none", "The gateway's own region, whose backends come first."},
		{"prefer", textsOf(&g.Prefer), "the failover order, or without join by round-trip time", "The order in which other regions are tried. Regions that lack logs of this region come last."},
		{"failback", enumOf(&g.Failback), "", "auto: move clients back to a preferred region that is healthy again; manual: leave them."},
		{"home_after", spanOf(&g.HomeAfter), "", "How long a region must be healthy before failback, 1s to 1h."},
		{"dead_after", spanOf(&g.DeadAfter), "", "How long a backend must be unresponsive to be declared dead, 200ms to 1m."},
		{"probe", spanOf(&g.Probe), "", "Time between two probes, 50ms to half of dead_after."},
		{"dial_timeout", spanOf(&g.DialTimeout), "", "How long each step of connecting to a backend (TCP, INFO, TLS) may take, 100ms to 10s."},
		{"drain_rate", integerOf(&g.DrainRate), "", "Clients moved per second and backend in a graceful drain."},
		{"max_connections", integerOf(&g.MaxConnections), "", "Maximum number of open connections."},
		{"tls", g.TLS.fields(), "", ""},
		{"join", textsOf(&g.Join), "none", "http://HOST:PORT, or https, of nodes' admin APIs, from which brokers and region states are discovered."},
		{"backends", backendsOf(&g.Backends), "required without join", "The NATS servers that clients are proxied to."},
	}
}

func (t *GatewayTLS) fields() section {
	return section{
		{"cert", textOf(&t.Cert), "none", "Certificate file for terminating clients' TLS at the gateway; without it TLS is passed through."},
		{"key", textOf(&t.Key), "none", "Key file of cert."},
		{"client_ca", textOf(&t.ClientCA), "none", "File of the CAs that must sign client certificates."},
		{"client_cert_optional", flagOf(&t.ClientCertOptional), "", "With client_ca, also accept clients that have no certificate."},
		{"optional", flagOf(&t.Optional), "", "With cert, also accept plaintext clients, while the nodes have tls.optional."},
		{"handshake_first", flagOf(&t.HandshakeFirst), "", "TLS from the first byte, as used by servers with handshake_first: true."},
		{"backend_ca", textOf(&t.BackendCA), "GEOMQ_CA, otherwise the system CAs", "File of CAs of backends and of the nodes in join."},
		{"backend_cert", textOf(&t.BackendCert), "GEOMQ_CERT, if set", "Client certificate file presented to backends and nodes."},
		{"backend_key", textOf(&t.BackendKey), "GEOMQ_KEY, if set", "Key file of backend_cert."},
	}
}

func (b *Backend) fields() section {
	return section{
		{"server", textOf(&b.Server), "required", "nats://[USER:PASSWORD@]HOST:PORT; user and password are for probes."},
		{"region", textOf(&b.Region), "required", "The backend's region."},
		{"name", textOf(&b.Name), "the server's address", "Its name in logs and metrics."},
		{"admin", textOf(&b.Admin), "none", "http://HOST:PORT of its node's admin API, for readiness checks."},
		{"preference", integerOf(&b.Preference), "", "Rank within the region, lowest first; equal ranks share clients."},
	}
}

// backends decodes a YAML sequence into a []Backend.
type backends struct{ at *[]Backend }

func backendsOf(at *[]Backend) value { return backends{at} }

func (b backends) decode(d *decoder, path string, n *yaml.Node) {
	if n.Kind != yaml.SequenceNode {
		d.fail(path, "is %s, not a list of backends; begin each with \"- server: nats://HOST:PORT\"", kindOf(n))
		return
	}
	if len(n.Content) > maxBackends {
		d.fail(path, "lists %d backends, the limit is %d", len(n.Content), maxBackends)
		return
	}
	*b.at = make([]Backend, len(n.Content))
	for i, item := range n.Content {
		d.read(index(path, i), item.Line, item, (*b.at)[i].fields())
	}
}

func (b backends) encode() *yaml.Node { return nil }

// LoadGateway reads a gateway configuration file of at most 1 MiB. The error wraps Problems if it is invalid, or an
// error from package os if it is unreadable.
func LoadGateway(path string) (*Gateway, error) {
	data, err := readFile(path, maxFile+1)
	if err != nil {
		return nil, fmt.Errorf("read the configuration: %w", err)
	}
	g, err := parseGateway(data, filepath.Dir(path))
	if err != nil {
		return nil, fmt.Errorf("%s is not a valid gateway configuration:\n%w", path, err)
	}
	return g, nil
}

// ParseGateway decodes and validates a gateway configuration and applies its defaults. ${file:PATH} is not allowed. The
// error is Problems.
func ParseGateway(data []byte) (*Gateway, error) { return parseGateway(data, "") }

func parseGateway(data []byte, dir string) (*Gateway, error) {
	g, d := GatewayDefaults(), newExpander(dir)
	if len(data) > maxFile {
		d.report("", 0, "the file is larger than 1MiB")
		return nil, d.problems
	}
	root, ok := d.document(data)
	if !ok {
		return nil, d.problems
	}
	if root != nil {
		g.fields().decode(d, "", root)
	}
	if !d.failed[""] {
		d.addProblems(g.Validate())
	}
	if err := d.sorted().Err(); err != nil {
		return nil, err
	}
	return &g, nil
}

// Backend converts b to a gateway.Backend. The error wraps gateway.ErrBackend.
func (b Backend) Backend() (gateway.Backend, error) {
	made := gateway.Backend{}
	if err := made.SetServer(b.Server); err != nil {
		return made, err
	}
	made.Region = b.Region
	made.Admin = b.Admin
	made.Preference = b.Preference
	if b.Name != "" {
		made.Name = b.Name
	}
	return made, gateway.CheckBackends([]gateway.Backend{made})
}

// ParseBackend parses the command-line form REGION=nats://…[,admin=URL][,name=NAME]. It returns the errors of
// gateway.ParseBackend.
func ParseBackend(text string) (Backend, error) {
	parsed, err := gateway.ParseBackend(text)
	if err != nil {
		return Backend{}, err
	}
	server, _, _ := strings.Cut(text, ",")
	_, server, _ = strings.Cut(server, "=")
	return Backend{Server: server, Region: parsed.Region, Name: parsed.Name, Admin: parsed.Admin}, nil
}
