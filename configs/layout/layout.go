package layout

import (
	"errors"
	"slices"

	"geomq/configs"
	"geomq/geo"
)

// Plan is a deployment: what was there, and what is to be written.
type Plan struct {
	nodes              []*node
	regions, witnesses []geo.Region
	problems           []error
}

// New decides on the files for s beside the nodes that are there. A host that has a node of its region
// needs no other one. The error wraps ErrSheet.
func New(s Sheet, there []*configs.Config) (*Plan, error) {
	p := &Plan{}
	for _, c := range there {
		p.nodes = append(p.nodes, old(c))
		p.regions = union(p.regions, c.Regions)
		p.witnesses = union(p.witnesses, c.Witnesses)
	}
	if len(s.Regions) == 0 && len(there) == 0 {
		return nil, refused("a deployment has a region; name one with its hosts")
	}
	for _, place := range s.Regions {
		p.place(place, configs.RoleRegion)
	}
	for _, place := range s.Witnesses {
		p.place(place, configs.RoleWitness)
	}
	slices.SortStableFunc(p.nodes, byRegion(p.parties()))
	p.judge(s.Logs)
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

func (p *Plan) parties() []geo.Region { return slices.Concat(p.regions, p.witnesses) }

func (p *Plan) refuse(format string, args ...any) {
	p.problems = append(p.problems, refused(format, args...))
}

// place gives each host of a region or witness its node.
func (p *Plan) place(at Place, role configs.Role) {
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

// addNode makes a node on m, unless there is one.
func (p *Plan) addNode(region geo.Region, role configs.Role, m machine) {
	here := p.in(region)
	for _, n := range here {
		if same(n.host, m.host) && (m.port == 0 || m.port == n.ports.nats) {
			if n.fresh {
				p.refuse("%s stands twice in %s; a second node on one machine has a port of its own, such as %s", m.host, region, at(m.host, usual.nats+2*beside))
			}
			return
		}
	}
	number := 1
	for _, n := range here {
		number = max(number, n.number()+1)
	}
	c := configs.Defaults()
	c.Region, c.Node, c.Role = region, nameOf(region, number), role
	if i := slices.IndexFunc(here, func(n *node) bool { return !n.fresh }); i >= 0 && !grows(here[i].config, c.Node) {
		p.refuse("%s can't get a node at %s: only a region of three brokers or more takes another one while it works. "+
			"Add a region with as many hosts as you want, and take %s out then", region, m.host, region)
	}
	free := p.free(region, m)
	p.nodes = append(p.nodes, &node{config: &c, fresh: true, host: m.host, ports: free})
}

// grows tells whether the region of one, whose files are there, takes a node of this name.
func grows(one *configs.Config, name string) bool {
	return one.Broker.Clustered() || slices.Contains(one.Broker.Nodes, name) // whose run was broken off
}

// in are the nodes of a region.
func (p *Plan) in(region geo.Region) (here []*node) {
	for _, n := range p.nodes {
		if n.config.Region == region {
			here = append(here, n)
		}
	}
	return here
}

// free are ports of m that no other node has.
func (p *Plan) free(region geo.Region, m machine) ports {
	taken := func(by ports) *node {
		i := slices.IndexFunc(p.nodes, func(n *node) bool { return same(n.host, m.host) && by.collide(n.ports) })
		if i < 0 {
			return nil
		}
		return p.nodes[i]
	}
	free := usual
	if m.port == 0 {
		for taken(free) != nil {
			free = from(free.nats + beside)
		}
		return free
	}
	free = from(m.port)
	switch other := taken(free); {
	case !free.valid():
		p.refuse("%s: the node's other ports are as far from the usual ones as %d is from %d, and there are none so far; take one nearer", at(m.host, m.port), m.port, usual.nats)
	case other != nil:
		p.refuse("%s of %s: node %s on the same machine has a port that this one would have; take a port for NATS that is %d higher", at(m.host, m.port), region, other.config.Node, beside)
	}
	return free
}

// judge finds what is wrong with the deployment as a whole.
func (p *Plan) judge(logs []configs.Log) {
	for _, n := range p.nodes {
		if slices.Contains(p.parties(), geo.Region(n.config.Node)) {
			p.refuse("%s is a region, and the name of a node of %s; give one of these regions another name", n.config.Node, n.config.Region)
		}
		if first := p.nodes[0]; n.fresh && loopback(n.host) != loopback(first.host) {
			p.refuse("%s and %s: one of them can be reached on its own machine alone; write addresses that all nodes can dial", first.host, n.host)
		}
	}
	for _, l := range logs {
		if !p.has(l) {
			p.refuse("log %s isn't in the files that are there, or has other topics there: write it into each of them, and restart the nodes one by one", l.Name)
		}
	}
}

// has tells whether a log is that of the nodes that are there, or may be new.
func (p *Plan) has(l configs.Log) bool {
	for _, n := range p.nodes {
		if !n.fresh && n.config.Role == configs.RoleRegion {
			return slices.ContainsFunc(n.config.Logs, func(one configs.Log) bool { return one.Name == l.Name && slices.Equal(one.Topics, l.Topics) })
		}
	}
	return true
}
