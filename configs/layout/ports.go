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

// ports are those of one node.
type ports struct{ nats, gateway, cluster, gossip, admin int }

// usual are the ports of a machine's only node.
var usual = ports{nats: 4222, gateway: 4223, cluster: 6222, gossip: 7946, admin: 8300}

// beside is how far the ports of a machine's next node are from those of the one before.
const beside = 10

// from are the ports of a node that has this one for NATS: all are as far from the usual ones.
func from(nats int) ports {
	by := nats - usual.nats
	return ports{nats, usual.gateway + by, usual.cluster + by, usual.gossip + by, usual.admin + by}
}

func (p ports) all() []int { return []int{p.nats, p.gateway, p.cluster, p.gossip, p.admin} }

// valid tells whether all of them are ports.
func (p ports) valid() bool { return slices.Min(p.all()) > 0 && slices.Max(p.all()) <= 65535 }

func (p ports) collide(with ports) bool {
	return slices.ContainsFunc(p.all(), func(port int) bool { return slices.Contains(with.all(), port) })
}

// Rule is what a firewall has to let through: connections to one port of a node.
type Rule struct {
	// From is who connects, in words. FromHosts are the nodes among them.
	From      string   `json:"from"`
	FromHosts []string `json:"from_hosts"`
	Node      string   `json:"node"`
	// To is the node's host.
	To       string `json:"to"`
	Port     int    `json:"port"`
	Protocol string `json:"protocol"`
	For      string `json:"for"`
}

// Rules are those of all nodes, also of the ones that were there.
func (p *Plan) Rules() (all []Rule) {
	for _, n := range p.nodes {
		c := n.config
		add := func(from, address, protocol, purpose string, peers func(*node) bool) {
			host, port, err := net.SplitHostPort(address)
			number, _ := strconv.Atoi(port)
			if err != nil || number == 0 {
				return // the file of a run before was changed: there is nothing to tell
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
			add("nodes", c.Advertise.NATS, "tcp", "what regions decide (NATS)", every)
		} else {
			add("clients, nodes", c.Advertise.NATS, "tcp", "clients, and links that copy logs (NATS)", every)
		}
		if c.Listen.Gateway != "" {
			add("clients", at(n.host, portOf(c.Listen.Gateway)), "tcp", "clients, taken to the master (NATS)", func(*node) bool { return false })
		}
		if c.Broker.Clustered() {
			add("nodes of "+string(c.Region), at(n.host, portOf(c.Listen.Cluster)), "tcp", "brokers of one region", near)
		}
		add("nodes", c.Advertise.Gossip, "tcp", "gossip: who is there", every)
		add("nodes", c.Advertise.Gossip, "udp", "gossip: who is there", every)
		add("operators, nodes", c.Advertise.Admin, "tcp", "admin API: geomq status, metrics, orders", every)
	}
	return all
}

func portOf(address string) int {
	_, port, _ := net.SplitHostPort(address)
	number, _ := strconv.Atoi(port) // Validate has seen it
	return number
}

func at(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// Table writes rules for people.
func Table(rules []Rule) string {
	var text strings.Builder
	columns := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(columns, "FROM\tTO\tHOST\tPORT\tPROTOCOL\tFOR")
	for _, r := range rules {
		fmt.Fprintf(columns, "%s\t%s\t%s\t%d\t%s\t%s\n", r.From, r.Node, r.To, r.Port, r.Protocol, r.For)
	}
	columns.Flush() // a Builder takes everything
	return text.String()
}

// byRegion sorts nodes as people count them: us-east-10 comes behind us-east-9.
func byRegion(parties []geo.Region) func(a, b *node) int {
	return func(a, b *node) int {
		return cmp.Or(slices.Index(parties, a.config.Region)-slices.Index(parties, b.config.Region), a.number()-b.number())
	}
}
