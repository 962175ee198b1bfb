package copies

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/mirror/verify"
)

// Log is a CommitLog and all regions that hold it or should hold it.
type Log struct {
	ID      geo.CommitLog
	holders []verify.Holder
	// copies are the states that the regions report.
	copies  []api.Log
	brokers []BrokerCopy
	// clients has the reachable nodes. nodes has one of each region, preferably the log's leader.
	clients map[nodeID]*apiclient.Client
	nodes   map[geo.Region]*apiclient.Client
}

type nodeID struct {
	region geo.Region
	name   string
}

// Find groups the regions' logs by CommitLog. Control logs are excluded, because each region compacts them
// independently. connect returns a client for the node at a URL. describe returns a region's state, for the error of an
// unreachable holder.
func Find(st *api.Status, connect func(url string) (*apiclient.Client, error), describe func(*api.Region) string) ([]Log, error) {
	clients, nodes, err := adminNodes(st, connect)
	if err != nil {
		return nil, err
	}
	var commitLogs []geo.CommitLog
	regions := map[geo.CommitLog][]geo.Region{}
	copies := map[geo.CommitLog][]api.Log{}
	retired := slices.DeleteFunc(slices.Clone(st.Retired), func(l api.Log) bool { return l.View() || l.Entries == 0 })
	for _, l := range Sorted(append(retired, st.Logs...)) {
		c := commitLogOf(l)
		if c.Log.Internal() {
			continue
		}
		if !slices.Contains(commitLogs, c) {
			commitLogs = append(commitLogs, c)
		}
		regions[c] = append(regions[c], l.Region)
		for _, region := range l.Regions {
			if !l.NoOrigin || nodes[region] == nil { // a region may have removed its replica of a log without an origin
				regions[c] = append(regions[c], region)
			}
		}
		copies[c] = append(copies[c], l)
	}
	var held []Log
	for _, c := range commitLogs {
		h := Log{ID: c, copies: copies[c], brokers: brokerCopies(st, copies[c]), clients: clients, nodes: maps.Clone(nodes)}
		for _, b := range h.brokers {
			if node := clients[nodeID{b.Region, b.Node}]; node != nil && b.Leader {
				h.nodes[b.Region] = node
			}
		}
		for _, region := range sortedRegions(regions[c], c.Origin) {
			h.holders = append(h.holders, h.holder(st, region, describe))
		}
		held = append(held, h)
	}
	return held, nil
}

// adminNodes returns a client for each reachable node, and the first of those in each region.
func adminNodes(st *api.Status, connect func(url string) (*apiclient.Client, error)) (map[nodeID]*apiclient.Client, map[geo.Region]*apiclient.Client, error) {
	all := map[nodeID]*apiclient.Client{}
	first := map[geo.Region]*apiclient.Client{}
	for _, r := range st.Regions {
		for _, n := range r.Nodes {
			if !n.Answering || n.Admin == "" {
				continue
			}
			node, err := connect(n.Admin)
			if err != nil {
				return nil, nil, fmt.Errorf("node %s of %s: %w", n.Name, r.Name, err)
			}
			all[nodeID{r.Name, n.Name}] = node
			if first[r.Name] == nil {
				first[r.Name] = node
			}
		}
	}
	return all, first, nil
}

// sortedRegions sorts and deduplicates regions, with the origin first.
func sortedRegions(regions []geo.Region, origin geo.Region) []geo.Region {
	regions = slices.Clone(regions)
	slices.Sort(regions)
	regions = slices.Compact(regions)
	if at := slices.Index(regions, origin); at > 0 {
		regions = slices.Insert(slices.Delete(regions, at, at+1), 0, origin)
	}
	return regions
}

func (l *Log) holder(st *api.Status, region geo.Region, describe func(*api.Region) string) verify.Holder {
	if node := l.nodes[region]; node != nil {
		return node.Holder(region)
	}
	state := string(api.RegionUnknown)
	for _, r := range st.Regions {
		if r.Name == region {
			state = describe(&r)
		}
	}
	return unreachableHolder{region, fmt.Errorf("%w: no node of %s is reachable (the region is %s)", api.ErrNoAnswer, region, state)}
}

// unreachableHolder is a verify.Holder for an unreachable region. All its requests fail.
type unreachableHolder struct {
	region geo.Region
	reason error
}

// Region implements verify.Holder.
func (h unreachableHolder) Region() geo.Region { return h.region }

// Extent implements verify.Holder.
func (h unreachableHolder) Extent(context.Context, geo.CommitLog) (geo.Extent, error) {
	return geo.Extent{}, h.reason
}

// Digests implements verify.Holder.
func (h unreachableHolder) Digests(context.Context, geo.CommitLog, geo.Range, uint64, func(verify.Stretch) error) error {
	return h.reason
}
