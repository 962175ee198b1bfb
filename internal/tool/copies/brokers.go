package copies

import (
	"context"
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/mirror/verify"
)

// BrokerCopy is one broker's copy of a log.
type BrokerCopy struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	Leader bool       `json:"leader"`
	// Read reports whether the copy was read to the end of the compared range.
	Read bool `json:"read"`
}

// holderName is the name of the copy in a verify.Report. The leader's copy represents its region.
func (c BrokerCopy) holderName() geo.Region {
	if c.Leader {
		return c.Region
	}
	return c.Region + "/" + geo.Region(c.Node)
}

// brokerCopies lists the copies of one log, with at most one leader in each region.
func brokerCopies(st *api.Status, logs []api.Log) (all []BrokerCopy) {
	add := func(region geo.Region, node string, leads bool) {
		listed := slices.ContainsFunc(all, func(b BrokerCopy) bool { return b.Region == region && b.Node == node })
		hasLeader := slices.ContainsFunc(all, func(b BrokerCopy) bool { return b.Region == region && b.Leader })
		if !listed {
			all = append(all, BrokerCopy{Region: region, Node: node, Leader: leads && !hasLeader})
		}
	}
	for i := range logs {
		for _, c := range logs[i].Copies {
			add(logs[i].Region, c.Node, c.Master)
		}
		// A master and its slaves each have a replica of another region's log, but the status shows only the longest.
		for _, c := range electedCopies(st, logs[i].Region) {
			add(logs[i].Region, c.Node, false)
		}
	}
	return all
}

// electedCopies returns the copies of any own log of a region that elects its master, and nil for other regions.
func electedCopies(st *api.Status, region geo.Region) []api.Copy {
	for i := range st.Logs {
		if l := &st.Logs[i]; l.Region == region && l.Election != nil {
			return l.Copies
		}
	}
	return nil
}

// brokerHolders returns a holder for each broker's copy.
func (l *Log) brokerHolders() (holders []verify.Holder) {
	for _, region := range l.holders {
		first := len(holders)
		holders = append(holders, region)
		if l.listsNoBrokers(region.Region()) {
			continue
		}
		if l.nodes[region.Region()] != nil { // the leader's copy replaces it below
			holders[first] = unreachableHolder{region.Region(), fmt.Errorf("%w: no broker reports that it leads %s", api.ErrNotReady, l.ID)}
		}
		for _, c := range l.brokers {
			if c.Region != region.Region() {
				continue
			}
			node := l.clients[nodeID{c.Region, c.Node}]
			var h verify.Holder = brokerHolder{region, c.holderName(), node}
			if node == nil {
				h = unreachableHolder{c.holderName(), fmt.Errorf("%w: node %s is unreachable", api.ErrNoAnswer, c.Node)}
			}
			if c.Leader {
				holders[first] = h
			} else {
				holders = append(holders, h)
			}
		}
	}
	return holders
}

// listsNoBrokers reports whether a region has the log but does not say on which brokers, as for a log that its
// configuration no longer includes.
func (l *Log) listsNoBrokers(region geo.Region) bool {
	return slices.ContainsFunc(l.copies, func(c api.Log) bool { return c.Region == region && !c.Unknown && len(c.Copies) == 0 })
}

// brokerHolder reads one broker's copy. It reports the extent of its region, so that a short copy fails the verification
// instead of narrowing it.
type brokerHolder struct {
	verify.Holder
	name geo.Region
	node *apiclient.Client
}

// Region implements verify.Holder.
func (h brokerHolder) Region() geo.Region { return h.name }

// Digests implements verify.Holder.
func (h brokerHolder) Digests(ctx context.Context, log geo.CommitLog, r geo.Range, step uint64, yield func(verify.Stretch) error) error {
	return apiclient.CopyDigests(ctx, h.node, api.DigestQuery{Stream: log.Stream(), Range: r, Step: step}, yield)
}

// coverage returns the brokers' copies, and marks those that a report covers.
func (l *Log) coverage(r *verify.Report) []BrokerCopy {
	all := slices.Clone(l.brokers)
	for i, c := range all {
		all[i].Read = slices.ContainsFunc(r.Holders, func(h verify.HolderReport) bool { return h.Region == c.holderName() && h.Problem == "" })
	}
	return all
}
