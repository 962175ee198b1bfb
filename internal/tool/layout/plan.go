package layout

import (
	"fmt"
	"slices"
	"strings"

	"geomq/configs"
	"geomq/geo"
)

// Node summarizes a node of a Plan.
type Node struct {
	Name   string     `json:"name"`
	Region geo.Region `json:"region"`
	Host   string     `json:"host"`
	// New reports whether Write creates its directory, which is named after the node.
	New bool `json:"new"`
}

// Nodes returns all nodes, by region.
func (p *Plan) Nodes() (all []Node) {
	for _, n := range p.nodes {
		all = append(all, Node{Name: n.config.Node, Region: n.config.Region, Host: n.host, New: n.isNew})
	}
	return all
}

// Advice returns the remaining manual steps and the deployment's limitations.
func (p *Plan) Advice() (all []string) {
	add := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	grown := !p.newDeployment()
	if grown && slices.ContainsFunc(p.nodes, func(n *node) bool { return n.isNew }) {
		if model := p.usersModel(); model != nil {
			add("New nodes have users_file: %s. Before you start one, make sure that it has the same file as the running nodes.", model.UsersFile)
		} else {
			add("New nodes have no users_file, like the files here. Add one first: without it, no operator can log in, and every client can use all logs.")
		}
	}
	for _, region := range p.sites() {
		here := p.in(region)
		if !slices.ContainsFunc(here, func(n *node) bool { return n.isNew }) {
			continue
		}
		listed := p.existing(func(c *configs.Config) bool { return slices.Contains(c.Regions, region) }) != nil
		switch c := here[0].config; {
		case grown && c.Role == configs.RoleWitness:
			add("Write witnesses: [%s] into the file of each other node, and restart them one by one.", joined(p.witnesses))
		case grown && here[0].isNew && listed:
			add("If these nodes replace earlier ones of %s, restore their data before you start them: see docs/operating.md, growing to a cluster.", region)
		case grown && here[0].isNew:
			add("Start the nodes of %s, then run: geomq region add %s", region, region)
		case grown:
			add("Start the new broker of %s, then run for each log: geomq log even LOG --region %s", region, region)
			add("Write brokers: %d and its address into the files of the region's other brokers, for their next start.", len(here))
		case c.Broker.Elects() && c.Broker.Witness == "":
			add("%s has two nodes and no witness: if one fails, the other stops too until an operator intervenes. A --witness on a third machine avoids that.", region)
		}
	}
	for _, g := range p.gateways {
		add("The gateway at %s must be reachable by clients, and must reach the NATS and admin ports of all nodes.", at(g.host, g.port))
	}
	if len(p.gateways) > 0 && p.spec.GatewayTLS == "" && !p.terminatesTLS() {
		add("The gateways pass TLS through, so that users can log in by certificate. Their clients must therefore reconnect in planned operations. " +
			"If your applications have passwords, choose --gateway-tls terminate.")
	}
	if nodes := p.advertisingNodes(); len(nodes) > 0 {
		add("Write broker.no_advertise: true into the files of %s, and restart them one by one. Otherwise clients bypass the gateways.", strings.Join(nodes, ", "))
	}
	if p.spec.RocketMQ && !grown {
		add("RocketMQ clients need TLS, the access key %s, and the secret key in %s, which is in the directory of each node with logs.", accessKey, secretFile)
	}
	if len(p.regions) == 2 && len(p.witnesses) == 0 {
		add("Two regions cannot tell a failure from a partition, so failover needs an operator. A --witness at a third site avoids that.")
	}
	if p.spec.Confirm > 0 {
		all = append(all, confirmAdvice(p.spec.Confirm, len(p.regions)))
	}
	return all
}

func joined(names []geo.Region) string {
	texts := make([]string, len(names))
	for i, name := range names {
		texts[i] = string(name)
	}
	return strings.Join(texts, ", ")
}
