package assess

import (
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// yields reports whether the node that reported s keeps its logs closed because of a duplicate process. Its data about logs and
// replicas is then stale.
func yields(s *api.Status) bool {
	return slices.ContainsFunc(s.Twins, func(d api.Duplicate) bool { return d.Prevails })
}

// UnqueriedDuplicates lists the reported duplicate processes that have not been queried. Gossip shows only one process
// per node.
func UnqueriedDuplicates(own api.Status, peers []api.Node, responses []Response) []api.Node {
	queried := map[string]bool{}
	for _, n := range peers {
		queried[n.Admin] = queried[n.Admin] || n.Self
	}
	duplicates := slices.Clone(own.Twins)
	for _, r := range responses {
		queried[r.Node.Admin] = true
		duplicates = append(duplicates, r.Status.Twins...)
	}
	var nodes []api.Node
	for _, d := range duplicates {
		if !queried[d.Admin] {
			queried[d.Admin] = true
			nodes = append(nodes, api.Node{Region: d.Region, Name: d.Node, NATS: d.NATS, Admin: d.Admin, Started: d.Started})
		}
	}
	return nodes
}

// splitClosed separates the responses of processes that keep their logs closed. If this node is one, its logs and links
// are dropped and its regions come from a peer.
func splitClosed(own api.Status, peers []api.Node, responses []Response) (api.Status, []Response, []Response) {
	var open, closed []Response
	for _, r := range responses {
		if r.Err == nil && yields(&r.Status) {
			closed = append(closed, r)
		} else {
			open = append(open, r)
		}
	}
	if !yields(&own) {
		return own, open, closed
	}
	if at := slices.IndexFunc(peers, func(n api.Node) bool { return n.Self }); at >= 0 {
		closed = append(closed, Response{Node: peers[at], Status: own})
	}
	own.Logs = nil
	own.Links = nil
	own.Retired = nil
	if at := slices.IndexFunc(open, func(r Response) bool { return r.Err == nil && len(r.Status.Regions) > 0 }); at >= 0 {
		own.Regions = open[at].Status.Regions
	}
	return own, open, closed
}

// mergeDuplicates reports each pair of processes once, with the entries that only the closed one has.
func mergeDuplicates(s *api.Status, responses, closed []Response) {
	for _, r := range closed {
		s.Twins = append(s.Twins, r.Status.Twins...)
	}
	var all []api.Duplicate
	for _, d := range s.Twins {
		at := slices.IndexFunc(closed, func(r Response) bool { return r.Node.Admin == d.Admin })
		answered := slices.ContainsFunc(responses, func(r Response) bool { return r.Err == nil && r.Node.Admin == d.Admin })
		switch {
		case slices.ContainsFunc(all, func(o api.Duplicate) bool { return o.Admin == d.Admin }):
			continue
		case d.Prevails && slices.ContainsFunc(s.Twins, func(o api.Duplicate) bool { return !o.Prevails && o.Region == d.Region && o.Node == d.Node }):
			continue // the other process reported the pair
		case at >= 0:
			d.Alone = uniqueEntries(s, closed[at].Status.Logs)
		default:
			d.Silent = !answered
		}
		all = append(all, d)
	}
	s.Twins = all
}

// uniqueEntries compares a closed process's own logs with all other copies.
func uniqueEntries(s *api.Status, logs []api.Log) (all []api.UniqueEntries) {
	for i := range logs {
		l := &logs[i]
		if l.Region != l.Origin || l.Log.Internal() || l.Last == 0 {
			continue
		}
		if n := entriesBeyond(l, s.Logs); n > 0 {
			all = append(all, api.UniqueEntries{Log: l.Log, Queue: l.Queue, Stream: l.Stream, Entries: n})
		}
	}
	return all
}

// entriesBeyond returns an upper bound on l's entries that no holder has: those after the last epoch shared with the newest
// holder, or after the highest last offset.
func entriesBeyond(l *api.Log, holders []api.Log) uint64 {
	var newest geo.Epochs
	var end geo.Offset
	for _, h := range holders {
		if h.Stream != l.Stream {
			continue
		}
		end = max(end, h.Last)
		if h.Epochs.Latest().Number > newest.Latest().Number {
			newest = h.Epochs
		}
	}
	for i := range max(len(l.Epochs), len(newest)) {
		if i < len(l.Epochs) && i < len(newest) && l.Epochs[i] == newest[i] {
			continue
		}
		for _, epochs := range []geo.Epochs{l.Epochs, newest} {
			if i < len(epochs) {
				end = min(end, epochs[i].PrevEnd)
			}
		}
		break
	}
	return l.Epochs.Skipped().Without(geo.Range{First: max(end+1, l.First), Last: l.Last}).Len()
}

func duplicateProblem(d api.Duplicate) api.Problem {
	text := fmt.Sprintf("node %s runs twice: the process at %s keeps its logs closed; stop one of the two", d.Node, d.Admin)
	switch {
	case d.Prevails:
		text = fmt.Sprintf("node %s runs twice: this process keeps its logs closed because the one at %s has them open; stop one of the two", d.Node, d.Admin)
	case len(d.Alone) > 0:
		text = fmt.Sprintf("node %s runs twice: the process at %s keeps its logs closed and has the only copy of %s; stop the other process so that this one moves them to its ledger, or keep its disk", d.Node, d.Admin, keptEntries(d))
	}
	return api.Problem{Kind: api.ProblemRegion, Grave: true, Region: d.Region, Node: d.Node, Text: text + "; see docs/on-call.md, duplicate node"}
}

// keptEntries formats d.Alone like "≤ 50 entries of ORDERS@us-east".
func keptEntries(d api.Duplicate) string {
	var parts []string
	for _, a := range d.Alone[:min(len(d.Alone), maxNamedLogs)] {
		parts = append(parts, fmt.Sprintf("≤ %s of %s", geo.Entries(a.Entries), a.Stream))
	}
	if more := len(d.Alone) - maxNamedLogs; more > 0 {
		parts = append(parts, fmt.Sprintf("some of %d more logs", more))
	}
	return strings.Join(parts, ", ")
}

// addDuplicate adds the entries held by a duplicate process to the assessment of its region.
func addDuplicate(region *api.RegionAssessment, d api.Duplicate) {
	for _, a := range d.Alone {
		addLog(region, api.LogAssessment{Log: a.Log, Queue: a.Queue, Safe: api.Unsafe, Entries: a.Entries, Reason: reasonDuplicateNode})
	}
	switch {
	case len(d.Alone) > 0:
		region.Duplicates = append(region.Duplicates, fmt.Sprintf("%s are only in the process at %s, which keeps its logs closed", keptEntries(d), d.Admin))
	case d.Silent || d.Prevails:
		if region.Safe == api.Safe {
			region.Safe = api.Uncertain
		}
		region.Duplicates = append(region.Duplicates, fmt.Sprintf("node %s runs twice, and the process at %s does not report its logs", d.Node, d.Admin))
	}
}
