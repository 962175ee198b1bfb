package layout

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/geo/certs"
)

const (
	gatewayFile = "gateway.yaml"
	// gatewayPrefix and the host form the name of a gateway's directory. No node's name contains a dot.
	gatewayPrefix = "gateway."
	// gatewayMetricsPort is where Prometheus scrapes a gateway. A machine has at most one gateway.
	gatewayMetricsPort = 8311
)

// GatewayTLS is what a standalone gateway does with its clients' TLS.
type GatewayTLS string

const (
	// TerminateTLS lets a gateway move its clients without a reconnect. Users cannot log in by certificate through it.
	TerminateTLS GatewayTLS = "terminate"
	// PassTLSThrough leaves TLS to the brokers, so clients expect the gateway's host in the nodes' certificates.
	PassTLSThrough GatewayTLS = "passthrough"
)

// ParseGatewayTLS accepts the name of a GatewayTLS, or "" for the default.
func ParseGatewayTLS(text string) (GatewayTLS, error) {
	mode := GatewayTLS(text)
	if mode != "" && mode != TerminateTLS && mode != PassTLSThrough {
		return "", fmt.Errorf("%q is not a TLS mode of gateways; choose %s or %s", text, TerminateTLS, PassTLSThrough)
	}
	return mode, nil
}

// terminatesTLS reports whether new gateways terminate TLS. With a users file that was given, the operator logs in to
// brokers by certificate, and applications may too.
func (p *Plan) terminatesTLS() bool {
	if p.spec.GatewayTLS != "" {
		return p.spec.GatewayTLS == TerminateTLS
	}
	return p.spec.UsersFile == "" && (p.usersModel() == nil || p.spec.GatewaysAdmitUnlisted)
}

// The two TLS sections of a gateway's file.
const (
	terminatingSection = `# The gateway terminates TLS, so that it can move clients without a reconnect. Users cannot log in by certificate.
tls: {cert: gateway.crt, key: gateway.key, client_ca: %[1]s, backend_cert: gateway.crt, backend_key: gateway.key, backend_ca: %[1]s}
`
	passthroughSection = `# TLS is passed through to the brokers, which require it.
insecure: true

# For the gateway's own requests to nodes.
tls: {backend_cert: gateway.crt, backend_key: gateway.key, backend_ca: %s}
`
)

// gateway is a standalone gateway.
type gateway struct {
	machine
	region geo.Region
}

// placeGateways adds a gateway for each host of site.
func (p *Plan) placeGateways(site Site) {
	if !slices.Contains(p.regions, site.Name) {
		p.refuse("a gateway is for %s, which is not a region; choose one of %s", site.Name, joined(p.regions))
	}
	for _, text := range site.Hosts {
		m, err := parseMachine(text)
		m.port = cmp.Or(m.port, defaultPorts.nats)
		switch {
		case err != nil:
			p.problems = append(p.problems, err)
		case slices.ContainsFunc(p.gateways, func(g gateway) bool { return same(g.host, m.host) }):
			p.refuse("%s has two gateways; list it once", m.host)
		case m.port == gatewayMetricsPort || p.nodeUses(m.host, gatewayMetricsPort):
			p.refuse("the gateway needs %s for its metrics; give the node or the gateway there another port", at(m.host, gatewayMetricsPort))
		case p.nodeUses(m.host, m.port):
			p.refuse("a node uses %s; give the gateway another port, such as %s", at(m.host, m.port), at(m.host, m.port-1))
		default:
			p.gateways = append(p.gateways, gateway{m, site.Name})
		}
	}
}

// nodeUses reports whether a node listens on this port of host.
func (p *Plan) nodeUses(host string, port int) bool {
	return slices.ContainsFunc(p.nodes, func(n *node) bool { return same(n.host, host) && slices.Contains(n.ports.all(), port) })
}

// Gateways returns the requested gateways. Those without a directory in dir are new.
func (p *Plan) Gateways(dir string) (all []Node) {
	for _, g := range p.gateways {
		_, err := os.Stat(filepath.Join(dir, gatewayPrefix+g.host, gatewayFile))
		all = append(all, Node{Name: gatewayPrefix + g.host, Region: g.region, Host: g.host, New: err != nil})
	}
	return all
}

// GatewayHosts returns the hosts of the standalone gateways that have a directory in dir.
func GatewayHosts(dir string) (hosts []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if host, ok := strings.CutPrefix(e.Name(), gatewayPrefix); ok && e.IsDir() {
			hosts = append(hosts, host)
		}
	}
	return hosts, nil
}

// hasGateways reports whether the deployment has a standalone gateway.
func (p *Plan) hasGateways() bool { return len(p.gateways) > 0 || p.spec.ExistingGateways }

// advertisingNodes returns the nodes of earlier runs that would let clients bypass a standalone gateway.
func (p *Plan) advertisingNodes() (names []string) {
	for _, n := range p.nodes {
		if p.hasGateways() && !n.isNew && n.config.Broker.Clustered() && !n.config.Broker.NoAdvertise {
			names = append(names, n.config.Node)
		}
	}
	return names
}

// writeGateways writes the directories of new gateways, and returns the hosts of all, including those of earlier runs.
func (p *Plan) writeGateways(d *staging) ([]string, error) {
	hosts, err := GatewayHosts(d.dir)
	if err != nil {
		return nil, err
	}
	for _, g := range p.gateways {
		if slices.Contains(hosts, g.host) {
			continue
		}
		hosts = append(hosts, g.host)
		name := gatewayPrefix + g.host
		bearer := certs.Bearer{Name: "gateway", Life: certs.MaxLifetime}
		section := passthroughSection
		if p.terminatesTLS() {
			bearer.Hosts = (&node{host: g.host}).hosts(nil)
			section = terminatingSection
		}
		if err := d.issueCertificate(name, "gateway.key", "gateway.crt", bearer); err != nil {
			return nil, err
		}
		var join []string
		for _, n := range p.nodes {
			join = append(join, fmt.Sprintf("%q", "https://"+n.config.Advertise.Admin))
		}
		advertise := ""
		if listenHost(g.host) != g.host {
			advertise = fmt.Sprintf("advertise: [%q]\n", at(g.host, g.port))
		}
		text := fmt.Sprintf(`# Copy this directory to /etc/geomq on %s, and run: systemctl enable --now geomq-gateway
listen: %q
metrics: %q
%sregion: %q
join: [%s]

%s`, g.host, at(listenHost(g.host), g.port), at(listenHost(g.host), gatewayMetricsPort),
			advertise, g.region, strings.Join(join, ", "), fmt.Sprintf(section, caFile))
		if err := write(filepath.Join(d.stage, name, gatewayFile), []byte(text), 0o644); err != nil {
			return nil, err
		}
	}
	return hosts, nil
}
