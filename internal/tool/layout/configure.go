package layout

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"geomq/configs"
	"geomq/geo"
)

// File names in each node's directory.
const (
	configFile = "geomq.yaml"
	certFile   = "node.crt"
	keyFile    = "node.key"
	caFile     = "ca.crt"
	gossipFile = "gossip.key"
	usersFile  = "users.yaml"
)

const (
	// data is the data directory used by geomq's packages.
	data = "/var/lib/geomq"
	// defaultRetention is the retention of generated logs.
	defaultRetention = 7 * 24 * time.Hour
	// maxSeeds limits the seed nodes in other regions. One reachable node is enough.
	maxSeeds = 4
)

// configure generates the configurations of new nodes. logs is used if the deployment has none yet.
func (p *Plan) configure(logs []configs.Log) {
	if len(logs) == 0 {
		logs = []configs.Log{Default}
	}
	if p.spec.RocketMQ {
		logs = append(slices.Clip(logs), configs.RocketMQLog(rocketMQQueues))
	}
	for _, n := range p.nodes {
		if !n.isNew {
			continue
		}
		c := n.config
		c.Regions = p.regions
		c.Witnesses = p.witnesses
		c.Data = cmp.Or(p.spec.Data, data)
		c.TLS = configs.TLS{Cert: certFile, Key: keyFile, CA: caFile, Verify: true}
		p.addresses(n)
		c.Gossip = configs.Gossip{KeyFile: gossipFile}
		p.inherit(n)
		p.setRocketMQ(n)
		if c.Role == configs.RoleRegion {
			p.setTopology(n)
			c.Logs = p.logs(c, logs)
			enableDoubleWrite(c)
		}
	}
	for _, n := range p.nodes { // all addresses are known now
		if !n.isNew {
			continue
		}
		n.config.Gossip.Join = p.join(n)
		text, err := marshal(n.config, p.comments(n))
		if err != nil {
			p.refuse("%v", err)
			return // the other nodes have the same errors
		}
		n.text = text
		n.config.FillDefaults()
	}
}

// inherit gives a new node the settings that must be the same in the whole deployment, apart from its logs.
func (p *Plan) inherit(n *node) {
	c := n.config
	if model := p.existing(func(*configs.Config) bool { return true }); model != nil {
		c.Failover, c.Broker.MaxPayload = model.Failover, model.Broker.MaxPayload
	}
	if model := p.usersModel(); model != nil {
		c.UsersFile = model.UsersFile
	} else if p.newDeployment() {
		c.UsersFile = usersFile
	}
	if model := p.existing(func(c *configs.Config) bool { return c.Alerts.Webhook != "" }); model != nil {
		c.Alerts = model.Alerts
	}
	if p.spec.Webhook != "" && p.spec.Webhook != c.Alerts.Webhook {
		c.Alerts = configs.Alerts{Webhook: p.spec.Webhook}
	}
}

// existing returns the configuration of the first node of an earlier run that matches, or nil.
func (p *Plan) existing(match func(*configs.Config) bool) *configs.Config {
	for _, n := range p.nodes {
		if !n.isNew && match(n.config) {
			return n.config
		}
	}
	return nil
}

// usersModel returns the configuration whose users file new nodes get, or nil. One node with a users file is
// enough, because a node without one gives every client access to all logs.
func (p *Plan) usersModel() *configs.Config {
	return p.existing(func(c *configs.Config) bool { return c.UsersFile != "" })
}

// addresses sets the node's listen and advertise addresses.
func (p *Plan) addresses(n *node) {
	c, host := n.config, n.host
	on := listenHost(host)
	c.Listen.NATS = at(on, n.ports.nats)
	c.Listen.Gossip = at(on, n.ports.gossip)
	c.Listen.Admin = at(on, n.ports.admin)
	if n.ports != defaultPorts { // the default could collide with another node
		c.Listen.Cluster = at("127.0.0.1", n.ports.cluster)
	}
	if on != host {
		c.Advertise = configs.Advertise{NATS: at(host, n.ports.nats), Gossip: at(host, n.ports.gossip), Admin: at(host, n.ports.admin)}
	}
}

// setTopology makes a region's nodes a cluster, or a master and a slave.
func (p *Plan) setTopology(n *node) {
	c, here := n.config, p.in(n.config.Region)
	if len(here) == 2 {
		for _, one := range here {
			c.Broker.Nodes = append(c.Broker.Nodes, one.config.Node)
		}
		c.Broker.Witness = p.witnessOf(c.Region)
	}
	if len(here) == 2 || p.spec.NodeGateways {
		c.Listen.Gateway = at(listenHost(n.host), n.ports.gateway)
	}
	if len(here) > 2 {
		c.Broker.Brokers = len(here)
		c.Broker.NoAdvertise = p.hasGateways()
		c.Listen.Cluster = at(listenHost(n.host), n.ports.cluster)
		for _, one := range here {
			if one != n {
				c.Broker.Routes = append(c.Broker.Routes, at(one.host, one.ports.cluster))
			}
		}
	}
}

// enableDoubleWrite gives the logs of a master and a slave mode sync, unless they have a mode or do not wait for the disk. That is not
// the default, because files without a mode have always meant async.
func enableDoubleWrite(c *configs.Config) {
	for i := range c.Logs {
		if l := &c.Logs[i]; c.Broker.Elects() && l.Mode == "" && l.Flush != configs.FlushAsync {
			l.Mode = configs.ModeSync
		}
	}
}

// witnessOf returns a node of another site to vote on a region's master, preferring a dedicated witness.
func (p *Plan) witnessOf(region geo.Region) (name string) {
	for _, n := range p.nodes {
		if n.config.Role == configs.RoleWitness {
			return n.config.Node
		}
		if name == "" && n.config.Region != region {
			name = n.config.Node
		}
	}
	return name
}

// logs returns the logs for c: those of the existing nodes, or else the requested ones.
func (p *Plan) logs(c *configs.Config, asked []configs.Log) (all []configs.Log) {
	var model *configs.Config
	for _, n := range p.nodes {
		if !n.isNew && n.config.Role == configs.RoleRegion && (model == nil || n.config.Region == c.Region) {
			model = n.config
		}
	}
	if model == nil {
		for _, l := range asked {
			l.Retention.MaxAge = cmp.Or(l.Retention.MaxAge, defaultRetention)
			l.Confirm.Regions = cmp.Or(l.Confirm.Regions, p.spec.Confirm)
			all = append(all, l)
		}
		return all
	}
	all = model.WithRegions(p.regions, func(geo.LogName, geo.Region) bool { return false }).Logs
	for i := range all {
		if model.Region != c.Region { // its region may have a different topology
			all[i].Mode, all[i].Copies = "", 0
		}
	}
	return all
}

// join returns a node's seeds, starting with one from each other site.
func (p *Plan) join(n *node) (members []string) {
	var seen []geo.Region
	var near []string
	for _, other := range p.nodes {
		address := cmp.Or(other.config.Advertise.Gossip, other.config.Listen.Gossip)
		switch region := other.config.Region; {
		case other == n:
		case region != n.config.Region && !slices.Contains(seen, region):
			seen = append(seen, region)
			members = append(members, address)
		case region == n.config.Region:
			near = append(near, address)
		}
	}
	members = append(members[:min(len(members), maxSeeds)], near...)
	return members[:min(len(members), 2*maxSeeds)]
}

// comments returns the comments for a node's configuration file.
func (p *Plan) comments(n *node) map[string]string {
	c := n.config
	comments := map[string]string{
		"":                 fmt.Sprintf("Node %s, for /etc/geomq/%s at %s. All fields: geomq config reference", c.Node, configFile, n.host),
		"regions":          "The same list on every node.",
		"data":             "The data directory. To try the node from this directory: geomq server -c geomq.yaml --data DIR",
		"users_file":       "The same users on every node.",
		"tls":              "Paths are relative to this file.",
		"advertise":        "The addresses that others dial.",
		"gossip":           "One reachable seed node is enough.",
		"rocketmq":         "The credentials of RocketMQ clients, the same on every node.",
		"logs":             "The same on every node. Each region writes its own log and replicates those of the others.",
		"logs[].retention": "Keep messages longer than the longest expected region outage.",
	}
	switch {
	case c.Role == configs.RoleWitness:
		comments[""] += "\nIt stores no messages and only votes on region failover."
	case c.Broker.Clustered():
		comments["broker"] = "One cluster: a quorum of its brokers stores each message."
		comments["broker.no_advertise"] = "Clients must not learn the brokers' addresses, or they would bypass their gateways."
	case c.Broker.Elects():
		comments["broker"] = "Each node has its own broker. The master, preferably the first node, accepts writes, and the\nothers replicate them. The witness votes in master elections."
		comments["logs[].mode"] = "With sync, the master acknowledges a message once the slave has it on disk. A log without\na mode has async, and does not wait for the slave."
		comments["listen"] = "Clients connect to any node's gateway, which proxies them to the master."
	}
	return comments
}
