package layout

import (
	"net"
	"net/netip"
	"strconv"
	"strings"

	"geomq/configs"
	"geomq/geo"
)

// node is one of the deployment.
type node struct {
	config *configs.Config // with its defaults
	fresh  bool            // it wasn't there
	text   []byte          // of a fresh one's configuration
	host   string          // by which others reach it
	ports  ports
}

// number is the one at the end of the node's name, 0 where there is none.
func (n *node) number() int {
	last := n.config.Node[strings.LastIndex(n.config.Node, "-")+1:]
	number, _ := strconv.Atoi(last)
	return number
}

// old is a node of a run before.
func old(c *configs.Config) *node {
	host, _, _ := net.SplitHostPort(c.Advertise.NATS) // Parse has seen it
	return &node{config: c, host: host, ports: ports{
		nats: portOf(c.Listen.NATS), gateway: portOf(c.Listen.Gateway), cluster: portOf(c.Listen.Cluster), gossip: portOf(c.Listen.Gossip), admin: portOf(c.Listen.Admin),
	}}
}

// same tells whether two hosts are surely one machine.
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

// listens is where a node that others reach at host listens: behind a name or address there may be
// another one, so that it is all of the machine.
func listens(host string) string {
	ip, err := netip.ParseAddr(host)
	switch {
	case loopback(host):
		return addressOf(host)
	case err == nil && ip.Is6():
		return "::"
	}
	return "0.0.0.0"
}

// hosts are those that the node's certificate is for: others reach it by the first, and commands on its
// own machine by the rest.
func (n *node) hosts() []string {
	hosts := []string{n.host}
	for _, own := range []string{"localhost", "127.0.0.1"} {
		if own != hosts[0] {
			hosts = append(hosts, own)
		}
	}
	return hosts
}

func nameOf(region geo.Region, number int) string { return string(region) + "-" + strconv.Itoa(number) }
