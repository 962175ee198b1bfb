package layout

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"geomq/configs"
	"geomq/geo"
)

// node is a node of the deployment.
type node struct {
	config *configs.Config // defaults are filled in
	isNew  bool            // created by this run
	text   []byte          // a new node's configuration file
	host   string          // its advertised host
	ports  ports
}

// number returns the numeric suffix of the node's name, or 0.
func (n *node) number() int {
	last := n.config.Node[strings.LastIndex(n.config.Node, "-")+1:]
	number, _ := strconv.Atoi(last)
	return number
}

// existingNode returns the node for a configuration from an earlier run.
func existingNode(c *configs.Config) *node {
	host, _, _ := net.SplitHostPort(c.Advertise.NATS) // validated by Parse
	return &node{config: c, host: host, ports: ports{
		nats: portOf(c.Listen.NATS), gateway: portOf(c.Listen.Gateway), cluster: portOf(c.Listen.Cluster), gossip: portOf(c.Listen.Gossip), admin: portOf(c.Listen.Admin),
	}}
}

// same reports whether two hosts are certainly the same machine.
func same(a, b string) bool { return addressOf(a) == addressOf(b) }

func addressOf(host string) string {
	if host == "localhost" {
		return "127.0.0.1"
	}
	return host
}

func loopback(host string) bool {
	ip, err := netip.ParseAddr(addressOf(host))
	return err == nil && ip.IsLoopback()
}

// listenHost returns the listen address for an advertised host. It is a wildcard unless host is loopback, because the
// advertised address may not be local.
func listenHost(host string) string {
	ip, err := netip.ParseAddr(host)
	switch {
	case loopback(host):
		return addressOf(host)
	case err == nil && ip.Is6():
		return "::"
	}
	return "0.0.0.0"
}

// hosts returns the names for the node's certificate: its advertised host, then loopback names for local commands,
// then the hosts of standalone gateways.
func (n *node) hosts(gateways []string) []string {
	hosts := []string{n.host}
	for _, own := range append([]string{"localhost", "127.0.0.1"}, gateways...) {
		if !slices.Contains(hosts, own) {
			hosts = append(hosts, own)
		}
	}
	return hosts
}

func nameOf(region geo.Region, number int) string { return string(region) + "-" + strconv.Itoa(number) }
