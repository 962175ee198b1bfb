package layout

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"geomq/configs"
	"geomq/geo"
)

// ports holds the port numbers of one node.
type ports struct{ nats, gateway, cluster, gossip, admin int }

// defaultPorts are the ports of the first node on a machine.
var defaultPorts = ports{nats: 4222, gateway: 4223, cluster: 6222, gossip: 7946, admin: 8300}

// portStep is the port offset between nodes on one machine.
const portStep = 10

// from returns the default ports shifted so that NATS has the given port.
func from(nats int) ports {
	by := nats - defaultPorts.nats
	return ports{nats, defaultPorts.gateway + by, defaultPorts.cluster + by, defaultPorts.gossip + by, defaultPorts.admin + by}
}

func (p ports) all() []int { return []int{p.nats, p.gateway, p.cluster, p.gossip, p.admin} }

// valid reports whether all ports are in range.
func (p ports) valid() bool { return slices.Min(p.all()) > 0 && slices.Max(p.all()) <= 65535 }

func (p ports) collide(with ports) bool {
	return slices.ContainsFunc(p.all(), func(port int) bool { return slices.Contains(with.all(), port) })
}

// Rule is a firewall rule that allows connections to one port of a node.
type Rule struct {
	// From describes the sources. FromHosts lists the nodes among them.
	From      string   `json:"from"`
	FromHosts []string `json:"from_hosts"`
	Node      string   `json:"node"`
	// To is the node's host.
	To       string `json:"to"`
	Port     int    `json:"port"`
	Protocol string `json:"protocol"`
	For      string `json:"for"`
}

// Rules returns the rules for all nodes, including existing ones.
func (p *Plan) Rules() (all []Rule) {
	servers := "nodes"
	if p.hasGateways() {
		servers = "nodes, gateways"
	}
	for _, n := range p.nodes {
		c := n.config
		add := func(from, address, protocol, purpose string, peers func(*node) bool) {
			host, port, err := net.SplitHostPort(address)
			number, _ := strconv.Atoi(port)
			if err != nil || number == 0 {
				return // the listener is off, or an existing file was edited and the port is unknown
			}
			r := Rule{From: from, FromHosts: []string{}, Node: c.Node, To: host, Port: number, Protocol: protocol, For: purpose}
			for _, other := range p.nodes {
				if other != n && peers(other) && !slices.Contains(r.FromHosts, other.host) {
					r.FromHosts = append(r.FromHosts, other.host)
				}
			}
			all = append(all, r)
		}
		every := func(*node) bool { return true }
		near := func(other *node) bool { return other.config.Region == c.Region }
		if c.Role == configs.RoleWitness {
			add("nodes", c.Advertise.NATS, "tcp", "control logs (NATS)", every)
		} else {
			add("clients, "+servers, c.Advertise.NATS, "tcp", "clients and replication (NATS)", every)
		}
		if c.Listen.Gateway != "" {
			purpose := "clients, proxied to a healthy broker (NATS)"
			if c.Broker.Elects() {
				purpose = "clients, proxied to the master (NATS)"
			}
			add("clients", at(n.host, portOf(c.Listen.Gateway)), "tcp", purpose, func(*node) bool { return false })
		}
		add("clients", c.Advertise.RocketMQ, "tcp", "RocketMQ clients", func(*node) bool { return false })
		if c.Broker.Clustered() {
			add("nodes of "+string(c.Region), at(n.host, portOf(c.Listen.Cluster)), "tcp", "brokers of one region", near)
		}
		add("nodes", c.Advertise.Gossip, "tcp", "gossip: node discovery", every)
		add("nodes", c.Advertise.Gossip, "udp", "gossip: node discovery", every)
		add("operators, "+servers, c.Advertise.Admin, "tcp", "admin API: geomq status, metrics, operations", every)
	}
	return all
}

func portOf(address string) int {
	_, port, _ := net.SplitHostPort(address)
	number, _ := strconv.Atoi(port) // already validated
	return number
}

func at(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// Table formats rules as a table.
func Table(rules []Rule) string {
	var text strings.Builder
	columns := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(columns, "FROM\tTO\tHOST\tPORT\tPROTOCOL\tFOR")
	for _, r := range rules {
		fmt.Fprintf(columns, "%s\t%s\t%s\t%d\t%s\t%s\n", r.From, r.Node, r.To, r.Port, r.Protocol, r.For)
	}
	columns.Flush() // writing to a Builder cannot fail
	return text.String()
}

// byRegion sorts nodes by region and number, so us-east-10 follows us-east-9.
func byRegion(sites []geo.Region) func(a, b *node) int {
	return func(a, b *node) int {
		return cmp.Or(slices.Index(sites, a.config.Region)-slices.Index(sites, b.config.Region), a.number()-b.number())
	}
}
