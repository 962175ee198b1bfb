package assess

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// Response is one node's response to a request for its local Status.
type Response struct {
	Node   api.Node
	Status api.Status
	// Reason describes Err for an operator.
	Reason string
	Err    error
	// Quiet means that this node has links from the peer's region and none has received a heartbeat since the request
	// was sent.
	Quiet bool
}

// Merge combines this node's Status with those of its peers. Each node is trusted only about its own region. If several
// report the same log or link, the best-informed report wins.
func Merge(own api.Status, peers []api.Node, responses []Response) api.Status {
	own, responses, closed := splitClosed(own, peers, responses)
	out := own
	out.Scope = api.ScopeAll
	out.Logs = byNode(own.Logs, own.Node)
	out.Links = slices.Clone(own.Links)
	out.Retired = slices.Clone(own.Retired)
	out.Problems = slices.Clone(own.Problems)
	out.Disks = slices.Clone(own.Disks)
	out.Findings = slices.Clone(own.Findings)
	out.Holds = slices.Clone(own.Holds)
	out.Refusals = slices.Clone(own.Refusals)
	out.Drains = slices.Clone(own.Drains)
	out.Twins = slices.Clone(own.Twins)
	out.Certificates = slices.Clone(own.Certificates)
	out.Configurations = slices.Clone(own.Configurations)
	out.Own = slices.Clone(own.Own)
	out.Buckets = slices.Clone(own.Buckets)
	out.Unlisted = slices.Clone(own.Unlisted)
	out.Durables = slices.Clone(own.Durables)
	out.Leafs = slices.Clone(own.Leafs)
	out.Gateways = slices.Clone(own.Gateways)

	answering := map[nodeID]bool{{own.Region, own.Node}: true}
	for _, response := range responses {
		if response.Err != nil {
			continue
		}
		answering[idOf(response.Node)] = true
		mergePeer(&out, response)
	}
	dedupeRetired(&out)
	out.Logs = DedupeLogs(out.Logs)
	out.Links = DedupeLinks(out.Links)
	out.Disks = DedupeDisks(out.Disks)
	for _, st := range append([]api.Status{own}, statuses(responses)...) {
		out.Problems = append(out.Problems, refusals(&out, st)...)
	}
	mergeDuplicates(&out, responses, closed)
	out.Regions = regionsFrom(own, withAbsent(own, peers, responses), answering)
	for i := range out.Regions {
		if r := &out.Regions[i]; r.State == api.RegionUnreachable && receivingFrom(&out, r.Name) &&
			!slices.ContainsFunc(responses, func(response Response) bool { return response.Quiet && response.Node.Region == r.Name }) {
			r.State = api.RegionSlow
		}
	}
	for _, r := range out.Regions {
		out.Problems = append(out.Problems, silentNodes(r, responses)...)
	}
	return out
}

// heartbeatTimeout is the time after which three heartbeats have been missed.
const heartbeatTimeout = 3 * time.Second

// receivingFrom reports whether the responding region has a live link from region.
func receivingFrom(s *api.Status, region geo.Region) bool {
	return slices.ContainsFunc(s.Links, func(l api.Link) bool {
		return l.From == region && l.To == s.Region && l.State == api.LinkStreaming && s.At.Sub(l.LastHeartbeat) < heartbeatTimeout
	})
}

type nodeID struct {
	region geo.Region
	name   string
}

func idOf(n api.Node) nodeID { return nodeID{n.Region, n.Name} }

// withAbsent adds the brokers that other nodes of their region report as missing.
func withAbsent(own api.Status, peers []api.Node, responses []Response) []api.Node {
	peers = slices.Clone(peers)
	for _, st := range append([]api.Status{own}, statuses(responses)...) {
		for _, r := range st.Regions {
			for _, n := range r.Nodes {
				if r.Name == st.Region && !n.Answering && !slices.ContainsFunc(peers, func(p api.Node) bool { return idOf(p) == idOf(n) }) {
					peers = append(peers, n)
				}
			}
		}
	}
	return peers
}

func statuses(responses []Response) (all []api.Status) {
	for _, response := range responses {
		if response.Err == nil {
			all = append(all, response.Status)
		}
	}
	return all
}

// refusals lists the logs that a node rejects writes to while other brokers of its region accept them.
func refusals(s *api.Status, node api.Status) (texts []string) {
	open := map[string]bool{}
	for _, l := range s.Logs {
		if l.Region == node.Region && l.State == api.LogOpen && l.Election == nil {
			open[l.Stream] = true
		}
	}
	for _, l := range node.Logs {
		if l.Region == node.Region && l.Origin == l.Region && !l.Log.Internal() && (l.State == api.LogOpening || l.State == api.LogWaiting) && open[l.Stream] {
			texts = append(texts, fmt.Sprintf("%s/%s: its clients cannot publish to %s now, but those of other brokers can: %s", node.Region, node.Node, l.Stream, cmp.Or(l.Problem, "the log is being recovered there")))
		}
	}
	return texts
}

// byNode returns a copy of logs with Led set on those that node leads.
func byNode(logs []api.Log, node string) []api.Log {
	logs = slices.Clone(logs)
	for i := range logs {
		logs[i].Led = slices.ContainsFunc(logs[i].Copies, func(c api.Copy) bool { return c.Master && c.Node == node })
	}
	return logs
}

// mergePeer adds to s what a node has reported about its own region.
func mergePeer(s *api.Status, response Response) {
	for _, l := range byNode(response.Status.Logs, response.Node.Name) {
		if l.Region == response.Node.Region {
			s.Logs = append(s.Logs, l)
		}
	}
	for _, l := range response.Status.Retired {
		if l.Region == response.Node.Region {
			s.Retired = append(s.Retired, l)
		}
	}
	for _, l := range response.Status.Links {
		if l.To == response.Node.Region {
			s.Links = append(s.Links, l)
		}
	}
	for _, hold := range response.Status.Holds {
		isSame := func(h api.RetentionHold) bool {
			return h.Region == hold.Region && h.Log == hold.Log && h.Holder() == hold.Holder()
		}
		if hold.Region == response.Node.Region && !slices.ContainsFunc(s.Holds, isSame) {
			s.Holds = append(s.Holds, hold)
		}
	}
	for _, t := range response.Status.Findings {
		if t.Region == response.Node.Region && !slices.Contains(s.Findings, t) {
			s.Findings = append(s.Findings, t)
		}
	}
	for _, r := range response.Status.Refusals {
		known := slices.ContainsFunc(s.Refusals, func(other api.Refusal) bool { return other.Region == r.Region && other.Log == r.Log })
		if r.Region == response.Node.Region && !known {
			s.Refusals = append(s.Refusals, r)
		}
	}
	mergeClientStreams(s, response.Node.Region, response.Status.Own)
	mergeBuckets(s, response.Status.Buckets)
	s.Gateways = DedupeGateways(append(s.Gateways, response.Status.Gateways...))
	own := idOf(response.Node)
	s.Disks = appendOwn(s.Disks, response.Status.Disks, own, func(d api.Disk) nodeID { return nodeID{d.Region, d.Node} })
	s.Drains = appendOwn(s.Drains, response.Status.Drains, own, func(d api.Drain) nodeID { return nodeID{d.Region, d.Node} })
	s.Twins = appendOwn(s.Twins, response.Status.Twins, own, func(t api.Duplicate) nodeID { return nodeID{t.Region, t.Node} })
	s.Unlisted = appendOwn(s.Unlisted, response.Status.Unlisted, own, func(u api.Unlisted) nodeID { return nodeID{u.Region, u.Node} })
	s.Durables = appendOwn(s.Durables, response.Status.Durables, own, func(d api.DurableName) nodeID { return nodeID{d.Region, d.Node} })
	s.Leafs = appendOwn(s.Leafs, response.Status.Leafs, own, func(l api.Leaf) nodeID { return nodeID{l.Region, l.Node} })
	s.Certificates = appendOwn(s.Certificates, response.Status.Certificates, own, func(c api.Certificate) nodeID { return nodeID{c.Region, c.Node} })
	s.Configurations = appendOwn(s.Configurations, response.Status.Configurations, own, func(c api.Configuration) nodeID { return nodeID{c.Region, c.Node} })
	for _, p := range response.Status.Problems {
		s.Problems = append(s.Problems, fmt.Sprintf("%s/%s: %s", response.Node.Region, response.Node.Name, p))
	}
}

// appendOwn appends the items that describe the node own itself.
func appendOwn[T any](all, reported []T, own nodeID, of func(T) nodeID) []T {
	for _, t := range reported {
		if of(t) == own {
			all = append(all, t)
		}
	}
	return all
}

// regionsFrom lists own's regions and those of peers with all their nodes.
func regionsFrom(own api.Status, peers []api.Node, answering map[nodeID]bool) []api.Region {
	var regions []api.Region
	at := func(name geo.Region) *api.Region {
		i := slices.IndexFunc(regions, func(r api.Region) bool { return r.Name == name })
		if i < 0 {
			i = len(regions)
			regions = append(regions, api.Region{Name: name, State: api.RegionUnknown, Nodes: []api.Node{}})
		}
		return &regions[i]
	}
	for _, r := range own.Regions {
		known := at(r.Name)
		known.Configured = r.Configured
		known.Standing = r.Standing
		known.Stopped = r.Stopped
		known.FailoverOrder = r.FailoverOrder
		known.ManualFailover = r.ManualFailover
	}
	for _, n := range peers {
		n.Answering = answering[idOf(n)]
		r := at(n.Region)
		r.Nodes = append(r.Nodes, n)
	}
	if r := at(own.Region); len(r.Nodes) == 0 {
		r.State = api.RegionUp // it is responding, although gossip does not list it yet
	}
	for i := range regions {
		updateRegionState(&regions[i])
	}
	return regions
}

// updateRegionState sorts r's nodes and derives r's state from them.
func updateRegionState(r *api.Region) {
	slices.SortFunc(r.Nodes, func(a, b api.Node) int { return cmp.Compare(a.Name, b.Name) })
	switch {
	case len(r.Nodes) == 0:
	case slices.ContainsFunc(r.Nodes, func(n api.Node) bool { return n.Answering }):
		r.State = api.RegionUp
	default:
		r.State = api.RegionUnreachable
	}
}

// silentNodes describes the nodes of r that did not respond.
func silentNodes(r api.Region, responses []Response) []string {
	switch {
	case r.State == api.RegionSlow:
		return []string{fmt.Sprintf("%s: it is slow: its heartbeats still arrive, but none of its %d nodes responded in time, so its logs are not shown; try again, or query one of its nodes with --admin", r.Name, len(r.Nodes))}
	case r.State == api.RegionUnreachable:
		return []string{fmt.Sprintf("%s: none of its %d nodes responds, so its logs are not shown: %s", r.Name, len(r.Nodes), failureReason(r.Nodes[0], responses))}
	case r.State == api.RegionUnknown && !r.Stopped.IsZero():
		return []string{fmt.Sprintf("%s: it was shut down cleanly at %s; start its nodes to resume", r.Name, r.Stopped.UTC().Format(time.RFC3339))}
	case r.State == api.RegionUnknown && !r.Standing.Since.IsZero(): // it has joined before
		return []string{fmt.Sprintf("%s: no node is reachable; start one, or check the network", r.Name)}
	case r.State == api.RegionUnknown && r.Configured:
		return []string{fmt.Sprintf("%s: no node has been seen yet; check that one is running, joins a node of another region, and has the same gossip.key", r.Name)}
	}
	var out []string
	for _, n := range r.Nodes {
		if !n.Answering {
			out = append(out, fmt.Sprintf("%s/%s does not respond, so its links are not shown: %s", r.Name, n.Name, failureReason(n, responses)))
		}
	}
	return out
}

func failureReason(n api.Node, responses []Response) string {
	for _, response := range responses {
		if idOf(response.Node) == idOf(n) {
			return response.Reason
		}
	}
	return api.ErrNoAnswer.Error()
}

// CountLags fills in the lag of the links in s that do not know it because they are paused or disconnected.
func CountLags(s *api.Status) {
	held := map[copyID]*api.Log{}
	for i := range s.Logs {
		held[copyID{s.Logs[i].Stream, s.Logs[i].Region}] = &s.Logs[i]
	}
	for i := range s.Links {
		if l := &s.Links[i]; l.LagEntries == nil && !contradicts(l) {
			api.CountLag(l, held[copyID{l.Stream, l.Origin}], held[copyID{l.Stream, l.To}])
		}
	}
}
