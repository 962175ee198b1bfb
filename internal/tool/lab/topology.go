package lab

import (
	"cmp"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/sys"
)

// Log is the log that every node of a Topology starts with, and Topic is its topic.
const (
	Log   = "ORDERS"
	Topic = "orders.>"
)

// Topology describes the nodes of a deployment on one machine.
type Topology struct {
	Regions []geo.Region
	// Brokers is the number of nodes per region, 1 by default. BrokersIn overrides it for some regions. Three or more
	// nodes form a cluster. Two are a master and a slave, with the first node of another region as their witness.
	Brokers   int
	BrokersIn map[geo.Region]int
	// MasterSlave makes three or more nodes elect a master instead of forming a cluster.
	MasterSlave bool
	// Listen sets a node's addresses. The default is ReservePorts.
	Listen func(*configs.Config) error
}

// NodeName returns the name of a region's node, such as us-east-1 for index 0.
func NodeName(region geo.Region, index int) string { return fmt.Sprintf("%s-%d", region, index+1) }

// Configs returns each node's configuration, in the order of Regions, with its data directory under dir. Every node
// joins all others, so that it can restart while any of them is down. The caller makes its own changes and then calls
// FillDefaults.
func (t Topology) Configs(dir string) ([]*configs.Config, error) {
	if t.Listen == nil {
		t.Listen = ReservePorts
	}
	var all []*configs.Config
	for _, region := range t.Regions {
		first := len(all)
		for i := range cmp.Or(t.BrokersIn[region], t.Brokers, 1) {
			c := configs.Defaults()
			c.Region = region
			c.Node = NodeName(region, i)
			c.Regions = slices.Clone(t.Regions)
			c.Data = filepath.Join(dir, c.Node)
			c.Logs = []configs.Log{{Name: Log, Topics: []geo.Topic{Topic}}}
			if err := t.Listen(&c); err != nil {
				return nil, err
			}
			all = append(all, &c)
		}
		t.connect(all[first:])
	}
	for _, c := range all {
		for _, peer := range all {
			if peer != c {
				c.Gossip.Join = append(c.Gossip.Join, cmp.Or(peer.Advertise.Gossip, peer.Listen.Gossip))
			}
		}
	}
	return all, nil
}

// connect makes the nodes of one region a cluster, or a master and its slaves.
func (t Topology) connect(nodes []*configs.Config) {
	if len(nodes) == 1 {
		return
	}
	for _, c := range nodes {
		for _, peer := range nodes {
			if t.MasterSlave || len(nodes) == 2 {
				c.Broker.Nodes = append(c.Broker.Nodes, peer.Node)
			} else {
				c.Broker.Brokers, c.Broker.Routes = len(nodes), append(c.Broker.Routes, peer.Listen.Cluster)
			}
		}
		if other := slices.IndexFunc(t.Regions, func(r geo.Region) bool { return r != c.Region }); other >= 0 && len(nodes) == 2 {
			c.Broker.Witness = NodeName(t.Regions[other], 0)
		}
	}
}

// ReservePorts replaces a node's addresses with free loopback ports. They stay reserved while the node is stopped,
// because its peers keep contacting it and would otherwise pull an unrelated node into their deployment.
func ReservePorts(c *configs.Config) error {
	c.Listen, c.Advertise = configs.Listen{}, configs.Advertise{}
	return sys.ReserveAddresses(&c.Listen.NATS, &c.Listen.Cluster, &c.Listen.Gossip, &c.Listen.Admin)
}

// ReleasePorts undoes ReservePorts. It must be called at most once, after the whole deployment has stopped.
func ReleasePorts(c *configs.Config) {
	for _, address := range []string{c.Listen.NATS, c.Listen.Cluster, c.Listen.Gossip, c.Listen.Admin} {
		if a, err := netip.ParseAddrPort(address); err == nil {
			sys.ReleasePort(int(a.Port()))
		}
	}
}

// WriteConfig saves a node's configuration.
func WriteConfig(file string, c *configs.Config) error {
	text, err := c.Marshal()
	if err != nil {
		return err
	}
	return sys.ReplaceFile(file, text)
}

// AdminURL returns the URL of a node's admin API.
func AdminURL(c *configs.Config) string {
	if c.TLS.RequiresClientCert() {
		return "https://" + c.Listen.Admin
	}
	return "http://" + c.Listen.Admin
}
