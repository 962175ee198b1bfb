package configs

import (
	"net/url"
	"slices"
	"time"

	"geomq/geo"
)

const (
	maxBackends                            = 256
	maxDrainRate                           = 100_000
	maxConnections                         = 1_000_000
	minDeadAfter, maxDeadAfter             = 200 * time.Millisecond, time.Minute
	minProbe                               = 50 * time.Millisecond
	minDial, maxDial                       = 100 * time.Millisecond, 10 * time.Second
	minGatewayFailback, maxGatewayFailback = time.Second, time.Hour
)

// Validate returns all errors in g. It does not read files.
func (g *Gateway) Validate() Problems {
	var ps Problems
	g.validateListeners(&ps)
	g.validateRegions(&ps)
	checkEnum(&ps, "failback", g.Failback, FailbackAuto, FailbackManual)
	checkRange(&ps, "home_after", Duration(g.HomeAfter), Duration(minGatewayFailback), Duration(maxGatewayFailback))
	checkRange(&ps, "dead_after", Duration(g.DeadAfter), Duration(minDeadAfter), Duration(maxDeadAfter))
	checkRange(&ps, "probe", Duration(g.Probe), Duration(minProbe), max(Duration(g.DeadAfter/2), Duration(minProbe)))
	checkRange(&ps, "dial_timeout", Duration(g.DialTimeout), Duration(minDial), Duration(maxDial))
	checkRange(&ps, "drain_rate", g.DrainRate, 1, maxDrainRate)
	checkRange(&ps, "max_connections", g.MaxConnections, 1, maxConnections)
	g.TLS.validate(&ps)
	g.validateBackends(&ps)
	return ps
}

func (g *Gateway) validateListeners(ps *Problems) {
	clients, wrong := parseAddress(g.Listen)
	if wrong != nil {
		ps.add("listen", "%v", wrong)
	} else if !clients.loopback() && !g.Insecure && g.TLS.Cert == "" {
		ps.add("listen", "%s can be reached from other machines, and clients may use plaintext; "+
			"give the gateway a tls.cert, or set insecure: true if the backends require TLS or inside a private network", quote(g.Listen))
	} else if !clients.loopback() && !g.Insecure && g.TLS.BackendCert != "" && g.TLS.ClientCA == "" {
		ps.add("listen", "%s can be reached from other machines, and any client would be authenticated by tls.backend_cert; "+
			"set tls.client_ca to require client certificates, or set insecure: true inside a private network", quote(g.Listen))
	} else if !clients.loopback() && !g.Insecure && (g.TLS.Optional || g.TLS.ClientCertOptional) {
		ps.add("listen", "%s can be reached from other machines by clients without a certificate; "+
			"remove tls.optional and tls.client_cert_optional, or set insecure: true inside a private network", quote(g.Listen))
	}
	admin, err := parseAddress(g.Admin)
	switch {
	case err != nil:
		ps.add("admin", "%v", err)
	case !admin.loopback() && !g.Insecure:
		ps.add("admin", "%s can be reached from other machines without authentication; "+
			"listen on 127.0.0.1, or set insecure: true inside a private network or VPN; for Prometheus, set metrics instead", quote(g.Admin))
	case wrong == nil && admin.conflicts(clients):
		ps.add("admin", "%s is already taken by listen (%s); use another port", quote(g.Admin), quote(g.Listen))
	}
	g.validateMetrics(ps)
	for i, address := range g.Advertise {
		checkDialled(ps, index("advertise", i), address)
	}
}

func (g *Gateway) validateMetrics(ps *Problems) {
	if g.Metrics == "" {
		return
	}
	metrics, err := parseAddress(g.Metrics)
	if err != nil {
		ps.add("metrics", "%v", err)
		return
	}
	for _, other := range []struct{ name, address string }{{"listen", g.Listen}, {"admin", g.Admin}} {
		taken, err := parseAddress(other.address)
		if err == nil && metrics.conflicts(taken) {
			ps.add("metrics", "%s is already taken by %s (%s); use another port", quote(g.Metrics), other.name, quote(other.address))
		}
	}
}

func (g *Gateway) validateRegions(ps *Problems) {
	if g.Region != "" {
		if bad := badName(string(g.Region), geo.ParseRegion); bad != "" {
			ps.add("region", "%s", bad)
		}
	}
	checkPrefer(ps, "prefer", g.Prefer, g.Region)
}

// checkPrefer validates a preference list, which must not include own.
func checkPrefer(ps *Problems, path string, prefer []geo.Region, own geo.Region) {
	for i, r := range prefer {
		at := index(path, i)
		if bad := badName(string(r), geo.ParseRegion); bad != "" {
			ps.add(at, "%s", bad)
			continue
		}
		if r == own {
			ps.add(at, "%s is the gateway's own region, which comes first anyway; remove it", quote(string(r)))
		}
		if slices.Index(prefer, r) < i {
			ps.add(at, "%s is a duplicate; keep one", quote(string(r)))
		}
	}
}

// validateGateway checks the failover settings of the node's own gateway.
func (c *Config) validateGateway(ps *Problems) {
	checkPrefer(ps, "gateway.prefer", c.Gateway.Prefer, c.Region)
	for i, r := range c.Gateway.Prefer {
		if !slices.Contains(c.Regions, r) && badName(string(r), geo.ParseRegion) == "" {
			ps.add(index("gateway.prefer", i), "%s is not in regions; name one of those", quote(string(r)))
		}
	}
	checkEnum(ps, "gateway.failback", c.Gateway.Failback, FailbackAuto, FailbackManual)
	checkRange(ps, "gateway.home_after", Duration(c.Gateway.HomeAfter), Duration(minGatewayFailback), Duration(maxGatewayFailback))
}

func (t *GatewayTLS) validate(ps *Problems) {
	pair := func(cert, key, first, second string) {
		if (cert == "") != (key == "") {
			ps.add(first, "must be set together with %s; give both or neither", second)
		}
	}
	pair(t.Cert, t.Key, "tls.cert", "tls.key")
	pair(t.BackendCert, t.BackendKey, "tls.backend_cert", "tls.backend_key")
	if t.ClientCA != "" && t.Cert == "" {
		ps.add("tls.client_ca", "needs tls.cert: with TLS passthrough, the backends verify client certificates")
	}
	if t.Optional && t.Cert == "" {
		ps.add("tls.optional", "needs tls.cert: with TLS passthrough, the backends decide whether clients may use plaintext")
	}
	if t.ClientCertOptional && t.ClientCA == "" {
		ps.add("tls.client_cert_optional", "needs tls.client_ca; without it, no client is asked for a certificate")
	}
}

func (g *Gateway) validateBackends(ps *Problems) {
	switch {
	case len(g.Backends) == 0 && len(g.Join) == 0:
		ps.add("backends", "is required; name at least one NATS server, or a node to join")
	case len(g.Backends) > 0 && len(g.Join) > 0:
		ps.add("join", "cannot be combined with backends, because joining discovers all brokers; keep one of the two")
	}
	for i, address := range g.Join {
		u, err := url.Parse(address)
		if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
			ps.add(index("join", i), "%s is not an admin API URL; write http://HOST:PORT", quote(address))
		}
	}
	if len(g.Backends) > maxBackends {
		ps.add("backends", "lists %d backends, the limit is %d", len(g.Backends), maxBackends)
		return
	}
	names := map[string]int{}
	for i, b := range g.Backends {
		at := index("backends", i)
		if b.Region == "" {
			ps.add(at+".region", "is required; name the backend's region, e.g. us-east")
		} else if bad := badName(string(b.Region), geo.ParseRegion); bad != "" {
			ps.add(at+".region", "%s", bad)
		}
		if b.Server == "" {
			ps.add(at+".server", "is required; write nats://HOST:PORT")
			continue
		}
		made, err := b.Backend()
		if err != nil {
			ps.add(at, "%v", err)
			continue
		}
		if g.isOwnAddress(made.NATS) {
			ps.add(at+".server", "%s is where the gateway itself listens; name a NATS server", quote(made.NATS)) // Server may hold a password
			continue
		}
		if first, ok := names[made.Name]; ok {
			ps.add(at, "%s is already the name of backends[%d]; give one of them another name", quote(made.Name), first)
			continue
		}
		names[made.Name] = i
	}
}

// isOwnAddress reports whether server is the gateway's own listener.
func (g *Gateway) isOwnAddress(server string) bool {
	own, err := parseAddress(g.Listen)
	if err != nil {
		return false
	}
	other, err := parseAddress(server)
	return err == nil && own.conflicts(other) && (other.loopback() || !own.unspecified())
}
