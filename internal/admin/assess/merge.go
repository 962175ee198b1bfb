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
	out.Links = NamedLinks(&own)
	out.Retired = slices.Clone(own.Retired)
	out.Problems = slices.Clone(own.Problems)
	out.Disks = slices.Clone(own.Disks)
	out.Findings = slices.Clone(own.Findings)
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
	for _, a := range responses {
		if a.Err != nil {
			continue
		}
		answering[idOf(a.Node)] = true
		mergePeer(&out, a)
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
			!slices.ContainsFunc(responses, func(a Response) bool { return a.Quiet && a.Node.Region == r.Name }) {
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
	for _, a := range responses {
		if a.Err == nil {
			all = append(all, a.Status)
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

// mergePeer adds a's data about its own region.
func mergePeer(s *api.Status, a Response) {
	for _, l := range byNode(a.Status.Logs, a.Node.Name) {
		if l.Region == a.Node.Region {
			s.Logs = append(s.Logs, l)
		}
	}
	for _, l := range a.Status.Retired {
		if l.Region == a.Node.Region {
			s.Retired = append(s.Retired, l)
		}
	}
	for _, l := range NamedLinks(&a.Status) {
		if l.To == a.Node.Region {
			s.Links = append(s.Links, l)
		}
	}
	for _, t := range a.Status.Findings {
		if t.Region == a.Node.Region && !slices.Contains(s.Findings, t) {
			s.Findings = append(s.Findings, t)
		}
	}
	mergeClientStreams(s, a.Node.Region, a.Status.Own)
	mergeBuckets(s, a.Status.Buckets)
	s.Gateways = DedupeGateways(append(s.Gateways, a.Status.Gateways...))
	own := idOf(a.Node)
	s.Disks = appendOwn(s.Disks, a.Status.Disks, own, func(d api.Disk) nodeID { return nodeID{d.Region, d.Node} })
	s.Drains = appendOwn(s.Drains, a.Status.Drains, own, func(d api.Drain) nodeID { return nodeID{d.Region, d.Node} })
	s.Twins = appendOwn(s.Twins, a.Status.Twins, own, func(t api.Duplicate) nodeID { return nodeID{t.Region, t.Node} })
	s.Unlisted = appendOwn(s.Unlisted, a.Status.Unlisted, own, func(u api.Unlisted) nodeID { return nodeID{u.Region, u.Node} })
	s.Durables = appendOwn(s.Durables, a.Status.Durables, own, func(d api.DurableName) nodeID { return nodeID{d.Region, d.Node} })
	s.Leafs = appendOwn(s.Leafs, a.Status.Leafs, own, func(l api.Leaf) nodeID { return nodeID{l.Region, l.Node} })
	s.Certificates = appendOwn(s.Certificates, a.Status.Certificates, own, func(c api.Certificate) nodeID { return nodeID{c.Region, c.Node} })
	s.Configurations = appendOwn(s.Configurations, a.Status.Configurations, own, func(c api.Configuration) nodeID { return nodeID{c.Region, c.Node} })
	for _, p := range a.Status.Problems {
		s.Problems = append(s.Problems, fmt.Sprintf("%s/%s: %s", a.Node.Region, a.Node.Name, p))
	}
}

// appendOwn appends the items that describe the node own itself.
func appendOwn[T any](all, result []T, own nodeID, of func(T) nodeID) []T {
	for _, t := range result {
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
		return []string{fmt.Sprintf("%s: it is slow: it is still replicating, but none of its %d nodes responded in time, so its logs are not shown; try again, or query one of its nodes with --admin", r.Name, len(r.Nodes))}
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
	for _, a := range responses {
		if idOf(a.Node) == idOf(n) {
			return a.Reason
		}
	}
	return api.ErrNoAnswer.Error()
}

// logRank ranks the states that a region's nodes report for a log. Being open outranks being unavailable at one broker,
// and a fault of the log itself outranks both.
var logRank = map[api.LogState]int{api.LogWaiting: 1, api.LogOpening: 2, api.LogOpen: 3, api.LogClosed: 3, api.LogRetired: 4, api.LogMigrating: 4, api.LogFenced: 4, api.LogHalted: 5, api.LogConflict: 6}

// better returns the row with the authoritative State. If the log has a single master, that is the master's row.
func better(a, b api.Log) api.Log {
	singleCopy := len(a.Copies) == 1 && len(b.Copies) == 1
	singleMaster := a.Election != nil || singleCopy
	switch {
	case singleMaster && a.Led != b.Led:
		if b.Led {
			return b
		}
	case logRank[b.State] > logRank[a.State], logRank[b.State] == logRank[a.State] && a.Problem == "":
		return b
	}
	return a
}

// DedupeLogs keeps one row per log and holder, with the highest offset and the authoritative state.
func DedupeLogs(logs []api.Log) []api.Log {
	return dedupe(logs, func(l api.Log) copyID { return copyID{l.Stream, l.Region} }, func(a, b api.Log) api.Log {
		newest, authoritative := a, better(a, b)
		if b.Last > a.Last || a.Unknown {
			newest = b
		}
		newest.State = authoritative.State
		newest.Problem = authoritative.Problem
		newest.Led = authoritative.Led
		newest.Opening = authoritative.Opening
		newest.Fenced = authoritative.Fenced
		newest.Election = mergeElections(a.Election, b.Election)
		if newest.Election != nil {
			newest.Copies = joinCopies(a.Copies, b.Copies)
		}
		newest.Confirm = mergeConfirm(&a, &b)
		newest.Term = max(a.Term, b.Term)
		newest.Ledger = addLedgerCounts(a.Ledger, b.Ledger)
		fillLog(&newest, a)
		fillLog(&newest, b)
		return newest
	}, func(a, b api.Log) int {
		return cmp.Or(cmp.Compare(a.Log, b.Log), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Origin, b.Origin), cmp.Compare(a.Region, b.Region))
	})
}

// mergeConfirm returns the better-informed Confirm of two nodes of a region. The leader's is current, whereas the others
// know only its last event. A deposed leader may not have noticed its successor yet.
func mergeConfirm(a, b *api.Log) *api.Confirmation {
	var preferB bool
	switch {
	case a.Confirm == nil || b.Confirm == nil:
		preferB = a.Confirm == nil
	case a.Confirm.Reported != b.Confirm.Reported:
		preferB = a.Confirm.Reported
	case !a.Confirm.Reported && a.Term != b.Term:
		preferB = b.Term > a.Term
	default:
		preferB = b.Confirm.Since.After(a.Confirm.Since)
	}
	if preferB {
		return b.Confirm
	}
	return a.Confirm
}

// fillLog copies the fields that only one node of a region knows: only the leader scrubs, and the nodes' files may differ.
func fillLog(l *api.Log, other api.Log) {
	if l.Scrub == nil {
		l.Scrub = other.Scrub
	}
	if l.Taking == nil {
		l.Taking = other.Taking
	}
	l.Note = cmp.Or(l.Note, other.Note)
	for _, r := range other.Damaged {
		l.Damaged = l.Damaged.Add(r)
	}
	for _, r := range other.Lacking {
		l.Lacking = l.Lacking.Add(r)
	}
}

// addLedgerCounts combines the counts of two nodes of a region. Separate ledgers add up; a shared one counts once.
func addLedgerCounts(c *api.LedgerCount, other *api.LedgerCount) *api.LedgerCount {
	if c == nil || other == nil {
		return cmp.Or(c, other)
	}
	if len(c.Nodes) == 0 && len(other.Nodes) == 0 {
		return c // the nodes share one ledger
	}
	if slices.ContainsFunc(other.Nodes, func(node string) bool { return slices.Contains(c.Nodes, node) }) {
		return c
	}
	nodes := slices.Concat(c.Nodes, other.Nodes)
	slices.Sort(nodes)
	return &api.LedgerCount{Entries: c.Entries + other.Entries, Open: c.Open + other.Open, Nodes: nodes}
}

// DedupeDisks returns one report for each disk.
func DedupeDisks(disks []api.Disk) []api.Disk {
	if len(disks) == 0 {
		return nil
	}
	return dedupe(disks, func(d api.Disk) nodeID { return nodeID{d.Region, d.Node} }, func(_, b api.Disk) api.Disk { return b }, func(a, b api.Disk) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Node, b.Node))
	})
}

// linkRank ranks the states that a region's nodes report for a link. The node that runs the link is the best informed.
var linkRank = map[api.LinkState]int{api.LinkStreaming: 5, api.LinkHalted: 4, api.LinkHandshake: 3, api.LinkConnecting: 2, api.LinkWaiting: 1}

// DedupeLinks returns one report for each link.
func DedupeLinks(links []api.Link) []api.Link {
	return dedupe(links, func(l api.Link) copyID { return copyID{l.Stream, l.To} }, func(a, b api.Link) api.Link {
		if cmp.Or(cmp.Compare(linkRank[b.State], linkRank[a.State]), b.Since.Compare(a.Since)) > 0 {
			return b
		}
		return a
	}, func(a, b api.Link) int {
		return cmp.Or(cmp.Compare(a.Log, b.Log), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Origin, b.Origin), cmp.Compare(a.To, b.To))
	})
}

// dedupe joins rows with equal keys and returns a sorted, non-nil slice.
func dedupe[T any, K comparable](rows []T, key func(T) K, join func(a, b T) T, op func(a, b T) int) []T {
	byKey := map[K]T{}
	for _, row := range rows {
		if old, ok := byKey[key(row)]; ok {
			row = join(old, row)
		}
		byKey[key(row)] = row
	}
	out := make([]T, 0, len(byKey))
	for _, row := range byKey {
		out = append(out, row)
	}
	slices.SortFunc(out, op)
	return out
}

// CountLags fills in the lag of links that do not know it because they are paused or disconnected.
func CountLags(s *api.Status) {
	held := map[copyID]*api.Log{}
	for i := range s.Logs {
		held[copyID{s.Logs[i].Stream, s.Logs[i].Region}] = &s.Logs[i]
	}
	for i := range s.Links {
		if l := &s.Links[i]; l.LagEntries == nil && !contradicts(l) {
			api.CountLag(l, held[copyID{s.StreamOf(*l), l.Origin}], held[copyID{s.StreamOf(*l), l.To}])
		}
	}
}

// mergeElections combines the reports of two nodes of a region, preferring the later term.
func mergeElections(e *api.Election, other *api.Election) *api.Election {
	switch {
	case e == nil:
		return other
	case other == nil:
		return e
	case other.Term > e.Term:
		return other
	case other.Term == e.Term && other.Text == "":
		return other // it knows the master of this term
	}
	return e
}

// joinCopies merges the copies reported by a region's nodes. A node's own report overrides another node's claim that it
// is offline.
func joinCopies(a, b []api.Copy) []api.Copy {
	return dedupe(slices.Concat(a, b), func(c api.Copy) string { return c.Node }, func(a, b api.Copy) api.Copy {
		if b.Offline {
			return a
		}
		return b
	}, func(a, b api.Copy) int {
		if a.Master != b.Master {
			if a.Master {
				return -1
			}
			return 1
		}
		return cmp.Compare(a.Node, b.Node)
	})
}
