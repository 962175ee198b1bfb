package layout

import (
	"errors"
	"path"
	"slices"

	"geomq/configs"
	"geomq/geo"
)

// Plan describes a deployment's existing nodes and the new ones to write.
type Plan struct {
	nodes              []*node
	regions, witnesses []geo.Region
	spec               Spec
	gateways           []gateway
	problems           []error
}

// New plans the files for s in addition to the existing nodes. A host that already has a node of its region gets no new
// one. The error wraps ErrSpec.
func New(s Spec, existingConfigs []*configs.Config) (*Plan, error) {
	p := &Plan{spec: s}
	for _, c := range existingConfigs {
		p.nodes = append(p.nodes, existingNode(c))
		p.regions = union(p.regions, c.Regions)
		p.witnesses = union(p.witnesses, c.Witnesses)
	}
	if len(s.Regions) == 0 && len(existingConfigs) == 0 {
		return nil, invalid("a deployment needs a region; name one with its hosts")
	}
	for _, place := range s.Regions {
		p.place(place, configs.RoleRegion)
	}
	for _, place := range s.Witnesses {
		p.place(place, configs.RoleWitness)
	}
	slices.SortStableFunc(p.nodes, byRegion(p.sites()))
	p.validate(s.Logs)
	if err := checkConfirm(s, len(p.regions), existingConfigs); err != nil {
		p.problems = append(p.problems, err)
	}
	if s.RocketMQ && len(existingConfigs) > 0 && p.rocketMQModel() == nil {
		p.refuse("the existing files have no listen.rocketmq: add it to each of them, with an access key and a log, and restart the nodes one by one")
	}
	if s.UsersFile != "" && len(existingConfigs) > 0 && p.usersModel() == nil {
		p.refuse("the existing files have no users_file: add it to each of them, and restart the nodes one by one")
	}
	if s.RocketMQUser != "" && (!s.RocketMQ || s.UsersFile == "") {
		p.refuse("--rocketmq-user names the user of the RocketMQ access key; pass --rocketmq and --users too")
	}
	if s.Data != "" && !path.IsAbs(s.Data) {
		p.refuse("the data directory %s is relative; write its absolute path on the nodes' machines", s.Data)
	}
	for _, site := range s.Gateways {
		p.placeGateways(site)
	}
	if len(p.problems) == 0 {
		p.configure(s.Logs)
	}
	if err := errors.Join(p.problems...); err != nil {
		return nil, err
	}
	return p, nil
}

func union(all, more []geo.Region) []geo.Region {
	for _, r := range more {
		if !slices.Contains(all, r) {
			all = append(all, r)
		}
	}
	return all
}

func (p *Plan) sites() []geo.Region { return slices.Concat(p.regions, p.witnesses) }

func (p *Plan) refuse(format string, args ...any) {
	p.problems = append(p.problems, invalid(format, args...))
}

// place adds a node for each host of a region or witness.
func (p *Plan) place(at Site, role configs.Role) {
	own, others := &p.regions, p.witnesses
	if role == configs.RoleWitness {
		own, others = &p.witnesses, p.regions
	}
	if slices.Contains(others, at.Name) {
		p.refuse("%s is a region and a witness; give one of them another name", at.Name)
		return
	}
	*own = union(*own, []geo.Region{at.Name})
	for _, text := range at.Hosts {
		m, err := parseMachine(text)
		if err != nil {
			p.problems = append(p.problems, err)
			continue
		}
		p.addNode(at.Name, role, m)
	}
}

// addNode adds a node on m unless one exists.
func (p *Plan) addNode(region geo.Region, role configs.Role, m machine) {
	here := p.in(region)
	for _, n := range here {
		if same(n.host, m.host) && (m.port == 0 || m.port == n.ports.nats) {
			if n.isNew {
				p.refuse("%s appears twice in %s; a second node on one machine needs its own port, such as %s", m.host, region, at(m.host, defaultPorts.nats+2*portStep))
			}
			return
		}
	}
	number := 1
	for _, n := range here {
		number = max(number, n.number()+1)
	}
	c := configs.Defaults()
	c.Region = region
	c.Node = nameOf(region, number)
	c.Role = role
	if i := slices.IndexFunc(here, func(n *node) bool { return !n.isNew }); i >= 0 && !grows(here[i].config, c.Node) {
		p.refuse("cannot add a node to %s at %s: only a region of three or more brokers can grow while it is running. "+
			"See docs/operating.md, growing to a cluster", region, m.host)
	}
	free := p.free(region, m)
	p.nodes = append(p.nodes, &node{config: &c, isNew: true, host: m.host, ports: free})
}

// grows reports whether the existing region of one can accept a node with this name.
func grows(one *configs.Config, name string) bool {
	return one.Broker.Clustered() || slices.Contains(one.Broker.Nodes, name) // left over from an interrupted run
}

// in returns the nodes of a region.
func (p *Plan) in(region geo.Region) (here []*node) {
	for _, n := range p.nodes {
		if n.config.Region == region {
			here = append(here, n)
		}
	}
	return here
}

// free returns ports on m that no other node uses.
func (p *Plan) free(region geo.Region, m machine) ports {
	taken := func(by ports) *node {
		i := slices.IndexFunc(p.nodes, func(n *node) bool { return same(n.host, m.host) && by.collide(n.ports) })
		if i < 0 {
			return nil
		}
		return p.nodes[i]
	}
	free := defaultPorts
	if m.port == 0 {
		for taken(free) != nil {
			free = from(free.nats + portStep)
		}
		return free
	}
	free = from(m.port)
	switch other := taken(free); {
	case !free.valid():
		p.refuse("%s: the node's other ports are offset from their defaults as %d is from %d, which puts them out of range; choose a closer port", at(m.host, m.port), m.port, defaultPorts.nats)
	case other != nil:
		p.refuse("%s of %s: its ports collide with node %s on the same machine; choose a NATS port that is %d higher", at(m.host, m.port), region, other.config.Node, portStep)
	}
	return free
}

// validate checks the deployment as a whole.
func (p *Plan) validate(logs []configs.Log) {
	for _, n := range p.nodes {
		if slices.Contains(p.sites(), geo.Region(n.config.Node)) {
			p.refuse("%s is a region, and the name of a node of %s; give one of these regions another name", n.config.Node, n.config.Region)
		}
		if first := p.nodes[0]; n.isNew && loopback(n.host) != loopback(first.host) {
			p.refuse("%s and %s: one of them is reachable only on its own machine; use addresses that all nodes can dial", first.host, n.host)
		}
	}
	for _, l := range logs {
		if !p.has(l) {
			p.refuse("log %s is not in the existing files, or has other topics there: add it to each of them, and restart the nodes one by one", l.Name)
		}
	}
}

// has reports whether l matches a log of the existing nodes, or there are none.
func (p *Plan) has(l configs.Log) bool {
	for _, n := range p.nodes {
		if !n.isNew && n.config.Role == configs.RoleRegion {
			return slices.ContainsFunc(n.config.Logs, func(one configs.Log) bool { return one.Name == l.Name && slices.Equal(one.Topics, l.Topics) })
		}
	}
	return true
}
